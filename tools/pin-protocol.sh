#!/usr/bin/env bash
# Makes all modules require the module protocol at the last commit that changed its code.
# Then `go get` of the client and `go install` of stiled work without a tag (docs/internals/releasing.md).
# With -features it pins the module features instead, for `go get` of the conformance suite.
# With -client it pins the module client instead, for `go install` of stile.
# With -check it changes nothing, and fails if the required version of one of the three has other code.
set -euo pipefail
cd "$(dirname "$0")/.."

# choose NAME sets module, and the files that are its code.
choose() {
  module=github.com/stile-lock/stile/$1
  code=("$1/*.go" "$1/go.mod" ':!*_test.go')
  case $1 in
  protocol) code+=(':!protocol/internal/gen*') ;;
  features) code+=('features/*.feature') ;;
  client) code+=(':!client/examples' ':!client/stilecron') ;;
  esac
}

die() {
  echo "$*" >&2
  exit 1
}
differs() { ! git diff --quiet "$1" -- "${code[@]}" || [ -n "$(git ls-files -o --exclude-standard -- "${code[@]}")" ]; }

# check NAME GO.MOD COMMAND fails unless the file requires the module's current code. The command pins the module.
check() {
  local version commit advice="Commit the change of $1, run $3, and commit its result."
  choose "$1"
  version=$(sed -n "s#.*$module \(v.*\)#\1#p" "$2")
  commit=$1/$version
  [[ ! $version =~ [0-9]{14}-([0-9a-f]{12})$ ]] || commit=${BASH_REMATCH[1]}
  if ! git merge-base --is-ancestor "$commit" HEAD 2>/dev/null; then
    # The commit of a release requires its own tag, which comes after the checks.
    grep -qF "## [${version#v}]" CHANGELOG.md || die "go.mod requires $1 $version, which is not in this history. $advice"
  elif differs "$commit"; then
    die "go.mod requires $1 $version, so go get would fetch older code than this checkout has. $advice"
  fi
}

case ${1-} in
-check)
  check protocol client/go.mod tools/pin-protocol.sh
  check features conformance/go.mod 'tools/pin-protocol.sh -features'
  check client tools/go.mod 'tools/pin-protocol.sh -client'
  exit
  ;;
-client | -features) choose "${1#-}" ;;
'') choose protocol ;;
*) die "usage: $0 [-check | -client | -features]" ;;
esac

! differs HEAD || die "Commit the change of ${module##*/} first: its version is made of the hash of that commit."
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
commit=$(git log -1 --format=%H -- "${code[@]}")
git clone -q --bare . "$dir/clone"
git -C "$dir/clone" branch -f pinned "$commit"
# Go derives the version from the commit's time and the tags before it.
version=$(cd "$dir" && GOWORK=off GOMODCACHE=$dir/modules GOFLAGS=-modcacherw GOPRIVATE=$module GIT_CONFIG_COUNT=1 \
  GIT_CONFIG_KEY_0="url.file://$dir/clone.insteadOf" GIT_CONFIG_VALUE_0=https://github.com/stile-lock/stile \
  go list -m -f '{{.Version}}' "$module@$commit")
for file in $(git grep -l "$module v" -- go.work '*/go.mod'); do
  sed "s#$module v[^ ]*#$module $version#" "$file" >"$dir/new"
  cp "$dir/new" "$file"
done
echo "The modules require ${module##*/} $version."

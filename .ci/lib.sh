# shellcheck shell=bash
# What the scripts of .ci share. It changes to the root of the checkout.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
root=$PWD
cache=${XDG_CACHE_HOME:-$HOME/.cache}/stile
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Without -trimpath, Go compiles everything again in each new directory.
export GOFLAGS='-trimpath -buildvcs=false'
export PIP_DISABLE_PIP_VERSION_CHECK=1 PYTHONDONTWRITEBYTECODE=1
export npm_config_audit=false npm_config_fund=false npm_config_prefer_offline=true

die() {
  echo "$*" >&2
  exit 1
}

has() { command -v "$1" >/dev/null; }

need() {
  local program
  for program; do has "$program" || die "This check needs $program. To install it: make test-deps"; done
}

# quiet COMMAND… shows the output of the command only if it fails.
quiet() {
  local output
  output=$("$@" 2>&1) || die "$output"$'\n'"failed: $*"
}

# The files of the checkout, committed or not, one on each line.
files() {
  local file
  git -C "$root" -c core.quotePath=false ls-files --cached --others --exclude-standard "$@" | while IFS= read -r file; do
    if [ -f "$root/$file" ]; then echo "$file"; fi
  done
}

# copy DIRECTORY [PATH…] copies the files of the checkout, so that a build leaves nothing in it.
copy() {
  mkdir -p "$1"
  files "${@:2}" | tar -c -C "$root" -T - | tar -x -C "$1"
}

# cached NAME COMMAND… prints a directory of the cache. The first call runs the command in it.
# NAME must change when the result would.
cached() {
  local link=$cache/$1 dir status
  if [ ! -d "$link" ]; then
    echo "preparing $link" >&2
    mkdir -p "${link%/*}"
    dir=$(mktemp -d "$link.XXXXXX")
    set +e
    (
      set -e
      cd "$dir"
      "${@:2}"
    ) >&2
    status=$?
    set -e
    # A link, because installed programs can't be moved. Of two callers, the first one's stays.
    if [ $status != 0 ] || ! ln -sn "$dir" "$link" 2>/dev/null; then rm -rf "$dir"; fi
    [ -d "$link" ] || die "Could not prepare $link."
  fi
  (cd "$link" && pwd -P)
}

digest() { cat "$@" | git hash-object --stdin | cut -c-12; }

# checks 'NAME…' [NAME…] runs the function check_NAME for the chosen names, or for all of
# them. It goes on after a failure, and fails at the end.
checks() {
  local all=$1 name failed='' began status
  shift
  for name; do [[ " $all " == *" $name "* ]] || die "usage: $0 [NAME…], with names out of: $all"; done
  # shellcheck disable=SC2086 # a list of words
  [ $# != 0 ] || set -- $all
  for name; do
    began=$SECONDS
    # Bash ignores set -e in a command whose status is tested.
    set +e
    (
      set -e
      "check_$name"
    )
    status=$?
    set -e
    if [ $status = 0 ]; then status=ok; else status=FAILED failed+=" $name"; fi
    echo "== ${0##*/} $name: $status, $((SECONDS - began)) s"
  done
  [ -z "$failed" ] || die "To repeat what failed: $0$failed"
}

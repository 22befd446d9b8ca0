#!/usr/bin/env bash
# Tries the last commit as if it was released: installs every program, gets the client
# as a dependency of a new module, and runs the README's example. Go downloads from a
# clone that has the release's tags, in the place of GitHub. Nothing is published, and
# this repository does not change.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$1
shift # the modules that are released

dir=$(mktemp -d)
trap 'kill $node 2>/dev/null || true; rm -rf "$dir"' EXIT
node=
git clone -q --no-tags . "$dir/clone"
git -C "$dir/clone" checkout -q -B main # Go finds only commits of a branch, and CI has none
export GIT_COMMITTER_NAME=check GIT_COMMITTER_EMAIL=check GIT_AUTHOR_NAME=check GIT_AUTHOR_EMAIL=check
for m in "$@"; do git -C "$dir/clone" tag "$m/$version"; done
git -C "$dir/clone" commit -q --allow-empty -m 'After the release'
later=$(git -C "$dir/clone" rev-parse HEAD)

# Git must not run maintenance while Go reads the clone.
export GIT_CONFIG_COUNT=2 GIT_CONFIG_KEY_1=maintenance.auto GIT_CONFIG_VALUE_1=false
export GIT_CONFIG_KEY_0="url.file://$dir/clone.insteadOf" GIT_CONFIG_VALUE_0=https://github.com/stile-lock/stile
# Third-party modules may come from the local module cache.
GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
export GOPROXY GOPRIVATE=github.com/stile-lock GOWORK=off GOMODCACHE="$dir/modules" GOBIN="$dir/bin" GOFLAGS=-modcacherw

for main in server/cmd/stiled tools/cmd/{stile,stilevet} conformance/cmd/stile-conformance; do
  go install "github.com/stile-lock/stile/$main@$version"
  "$dir/bin/${main##*/}" --version | tee "$dir/said"
  grep -q "^${main##*/} $version\b" "$dir/said" || { echo "this does not name $version" >&2; exit 1; }
done

"$dir/bin/stiled" --listen 127.0.0.1:0 --admin=off --state-dir "$dir/state" 2>"$dir/log" &
node=$!
for _ in {1..100}; do
  addr=$(sed -n 's/.*msg="stiled serves".* listen=\([0-9.:]*\).*/\1/p' "$dir/log")
  [ -z "$addr" ] || break
  sleep 0.1
done
[ -n "$addr" ] || { echo 'stiled does not serve after 10 s. Its log:' >&2; cat "$dir/log" >&2; exit 1; }

# The example is the body of a function, and writes to a store of the reader's.
example=$(sed -n '/^## The Go client/,/^## /p' README.md | sed -n '/^```go/,/^```/p' | sed '/^```/d')
grep -q '"127.0.0.1:5625"' <<<"$example" || { echo "README.md has no example in \"The Go client\"" >&2; exit 1; }
mkdir "$dir/mine"
cat >"$dir/mine/main.go" <<END
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/stile-lock/stile/client"
)

type guarded struct{}

func (guarded) Write(ctx context.Context, order string, token uint64) error {
	fmt.Println("wrote", order, "with token", token)
	return ctx.Err()
}

func run(ctx context.Context, store guarded, order string) error {
${example/127.0.0.1:5625/$addr}
	return nil
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := run(ctx, guarded{}, "order-42"); err != nil {
		log.Fatal(err)
	}
}
END
cd "$dir/mine"
go mod init example.com/mine
for at in "$version" "$later"; do
  go get "github.com/stile-lock/stile/client@$at"
  go vet . && go vet -vettool="$dir/bin/stilevet" .
  go run . | tee "$dir/said"
  grep -qx 'wrote order-42 with token [1-9][0-9]*' "$dir/said"
done

go get "github.com/stile-lock/stile/client/stilecron@$version"
go build github.com/stile-lock/stile/client/stilecron

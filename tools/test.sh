#!/usr/bin/env bash
# Tests all modules with one `go test`, which gets this script's arguments. Packages
# run in parallel, and a failure doesn't stop the others. Caching is off, because Go
# can't see changes in the programs that tests start. make verify runs `go vet`.
set -uo pipefail
cd "$(dirname "$0")/.."

# On Linux, this variable identifies processes that a test left behind after a
# timeout.
export TEST_RUN="stile-$$-$RANDOM"
end() {
  for environ in $(grep -lszFx "TEST_RUN=$TEST_RUN" /proc/[0-9]*/environ); do
    pid=${environ//[!0-9]/}
    kill -9 "$pid" 2>/dev/null && echo "killed a process that a test has left: $pid"
  done
}
trap end EXIT

# These take longest, and mostly wait. Started last, they would run on alone.
first=(./conformance/certify ./tools/cmd/stile)

# A busy machine may need more than Go's ten minutes for a package.
go test -timeout 20m -count=1 -vet=off "$@" "${first[@]}" $(sed -n 's#^	\(\./.*\)#\1/...#p' go.work)

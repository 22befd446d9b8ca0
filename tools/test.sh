#!/usr/bin/env bash
# Runs the Go tests of a tier, and lists those that skipped, with their reasons.
#
#   tools/test.sh quick|machinery|alone|together|slow|all|PACKAGES [FLAGS OF go test]
#
# Packages run in parallel, and a failure doesn't stop the others. Caching is off, because
# Go can't see changes in the programs that tests start. make verify runs `go vet`.
set -euo pipefail
cd "$(dirname "$0")/.."

# The shell of a user may have the variables of a real installation.
for name in ${!STILE_*}; do
  [ "$name" = STILE_TEST_LOG ] || unset "$name"
done

# The tier together has the packages that start programs, wait in real time, or need more than Go.
# The longest is first, or it would run on alone. Its last tests start many programs, so the last
# packages are those that depend least on time.
together=(
  ./tools/cmd/stile ./conformance/testee ./server/e2e/goclient ./client/stilecron ./conformance/internal/mutants/cluster
  ./server/e2e/procedures ./conformance/cmd/... ./client/examples/... ./server/e2e ./tools/internal/manual
  ./tools/bench/cmd/... ./tools/bench/internal/workload ./tools/bench/internal/relay ./tools/bench/internal/speed
  ./tools/cmd/stile/shelldoc ./tools/cmd/stile/internal/setup ./conformance/internal/mutants/example ./tools/vet/... ./tools/cmd/stilevet ./server/deploy/...
)
# It also has the rest of these folders, which test our own tools and not the product.
tooling=(./conformance/... ./tools/bench/... ./tools/internal/fake ./tools/internal/load ./protocol/internal/gencodes ./protocol/internal/genvectors)
# Each of these depends on time and can use up two processors, so it runs alone. The tier slow is alone and together.
alone=(./server/e2e/cluster ./tools/browser)
# The tier machinery tests the suite and the simulator. It runs on virtual time, and so only computes.
machinery=(./conformance/internal/mutants/client ./conformance/internal/mutants/server)
# It also has these tests of the simulator, and its longest scripts, which the tier quick leaves out.
long_tests='Test(Determinism|SimulationNotices|SimulationNoticesPatches|SimulationOfLongRuns'
long_tests+='|InterruptedMerge|HungDisk|BurstsOfRenewals|LeakOnDifferentVolumes|SnapshotOutlastsTheActiveNode)'
# The tier quick has these packages, and all that no other list has, a new one too. The longest are first.
quick=(./server/internal/serving/node ./server/internal/sim ./client ./conformance/releases)
# make test-all runs it in parts, each of which starts when its client is built.
certify=./conformance/certify
# It needs the clients of all languages, so make test-all runs it after they are built.
faults=./server/e2e/faults

tested() { go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@"; }

quick_packages() {
  local others
  others=$(tested "${together[@]}" "${tooling[@]}" "${alone[@]}" $faults/...) || return
  echo "${quick[@]}"
  tested work | grep -vxF "$others"
}

# The flag -skip applies to every package, so a test of the same name outside the simulator must run here too.
run_long_tests() {
  local dir dirs=()
  # shellcheck disable=SC2046 # a word for each package
  while IFS= read -r dir; do
    if grep -qE "^func $long_tests\(" "$dir"/*_test.go; then dirs+=("$dir"); fi
  done < <(go list -f '{{.Dir}}' $(quick_packages))
  run "${dirs[@]}" "$@" -run "^$long_tests\$"
}

tier=$1
shift
case $tier in
quick)
  packages=$(quick_packages)
  # make test-alloc runs the tests of allocations.
  set -- -skip "Alloc|^$long_tests\$" "$@"
  ;;
machinery) packages=${machinery[*]} ;;
alone) packages=${alone[*]} ;;
together | slow)
  others=$(tested "${quick[@]}" "${machinery[@]}" "${alone[@]}" $certify $faults)
  packages=$(tested "${together[@]}" "${tooling[@]}" $faults/... | grep -vxF "$others")
  ;;
all) packages=$(tested $certify "${together[@]}" work | grep -vxF "$(tested "${alone[@]}")") ;;
*) packages=$tier ;;
esac

version=v1.13.0
tools=${XDG_CACHE_HOME:-$HOME/.cache}/stile/gotestsum-$version
[ -x "$tools/gotestsum" ] || GOBIN=$tools go install gotest.tools/gotestsum@$version

# On Linux, TEST_RUN identifies processes that a test left behind after a timeout.
TEST_RUN="stile-$$-$RANDOM" TEST_PROGRAMS=$(mktemp -d)
export TEST_RUN TEST_PROGRAMS
end() {
  export -n TEST_RUN # or grep would find itself
  rm -rf "$TEST_PROGRAMS"
  { grep -lszFx "TEST_RUN=$TEST_RUN" /proc/[0-9]*/environ || true; } | while read -r environ; do
    pid=${environ//[!0-9]/}
    if kill -9 "$pid" 2>/dev/null; then echo "killed a process that a test has left: $pid"; fi
  done
}
trap end EXIT

case $tier in alone | together | slow | all | "$certify")
  go build -o "$TEST_PROGRAMS/" ./server/cmd/stiled ./conformance/cmd/... ./tools/cmd/stile
  # With the commit in the binary, go vet would analyze the standard library again after each commit.
  [ "$tier" = "$certify" ] || go build -buildvcs=false -o "$TEST_PROGRAMS/" ./tools/cmd/stilevet
  # The tests in server/e2e want a node that is built as they are, and look for it under these flags.
  for flags in -race '-tags invariants'; do
    # shellcheck disable=SC2086 # one or two words
    [[ " $* " != *" $flags "* ]] || go build $flags -o "$TEST_PROGRAMS/$flags/" ./server/cmd/stiled
  done
  # Built here, the latest release takes no processor from tests that depend on time.
  [ "$tier" = "$certify" ] || .ci/released >/dev/null
  ;;
esac

run() {
  "$tools/gotestsum" --format "${GOTESTSUM_FORMAT:-pkgname}" --format-icons text -- -timeout 30m -count=1 -vet=off "$@"
}
status=0
case $tier in
slow | all) run "${alone[@]}" "$@" -p 1 || status=$? ;;
machinery) run_long_tests "$@" || status=$? ;;
esac
# shellcheck disable=SC2086 # a word for each package
run $packages "$@" || status=$?
exit $status

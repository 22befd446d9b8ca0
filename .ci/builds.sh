# shellcheck shell=bash disable=SC2154 # lib.sh and tools.sh set these variables
# Builds of the clients that .ci/api and .ci/installs both need.

# The sources of the latest release, with its Go programs in bin/.
old=$(.ci/released)

# of_release NAME COMMAND… is cached, for what derives from the release. It runs again when
# the function COMMAND changes.
of_release() {
  cached "derived/${old##*/}-$1-$(digest <(declare -f "$2" build_{java,typescript}))" "${@:2}"
}

# The next two functions build the client of the tree $1 in the current directory.

build_typescript() {
  local tool
  tool=$(tool_node)
  cp -R "$1/client/typescript/." .
  ln -s "$tool/node_modules" .
  node_modules/.bin/tsc -p tsconfig.dist.json
}

# It leaves the jar and the file classpath in the folder target of each artifact.
build_java() {
  need mvn
  cp -R "$1/client/java/." .
  quiet mvn -B -pl '!tools' -Dmaven.{test,javadoc,source}.skip package \
    "$maven_dependency:build-classpath" -Dmdep.outputFile=target/classpath
}

# use_cargo NAME keeps the compiled dependencies between runs. Each run compiles our crate
# in a new directory, so the results of earlier runs are removed.
use_cargo() {
  has cargo || die 'This check needs Rust. Install it with rustup: https://rustup.rs'
  export CARGO_TARGET_DIR=$cache/cargo/$1 CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
  mkdir -p "$CARGO_TARGET_DIR"
  find "$CARGO_TARGET_DIR" -mindepth 2 -name '*stile[-_]*' -mmin +60 -prune -exec rm -rf {} +
}

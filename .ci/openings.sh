# shellcheck shell=bash disable=SC2154 # lib.sh and installs set these variables
# Runs the three blocks with which each client's README opens, as they stand, in the current directory:
# the install, a program, and a test. Where the first block installs from git, which .ci/installs checks, the
# fourth block takes its place: it installs from a registry.

# block README N prints the Nth fenced block.
block() {
  awk -v n="$2" '/^```/ { fences++; next } fences == 2 * n - 1' "$root/$1" | grep '' || die "$1 has no block number $2."
}

first_in_path() { PATH=$1:$PATH; }

# Takes Go and any installed server out of the environment.
without_go() {
  local dir dirs path='' shadow
  IFS=: read -ra dirs <<<"$PATH"
  for dir in "${dirs[@]}"; do
    # Such a directory may have all other programs too.
    if [ -e "$dir/go" ] || [ -e "$dir/stiled" ] || [ -e "$dir/stile" ]; then
      shadow=$(mktemp -d "$work/path.XXXXXX")
      ln -s "$dir"/* "$shadow"
      rm -f "$shadow"/{go,stiled,stile}
      dir=$shadow
    fi
    path+=:$dir
  done
  PATH=${path#:}
  unset STILED
  ! has go || die "Go is still in the PATH: $PATH"
}

# run_install README N runs that block, and sets address. If the block starts no node, the stiled in the PATH serves.
run_install() {
  local log commands
  log=$(mktemp "$work/install.XXXXXX")
  commands=$(block "$1" "$2")
  # In a process group of its own, by which its node is stopped.
  set -m
  STILE_LISTEN=127.0.0.1:0 STILE_ADMIN=off bash -ec "$commands" </dev/null >"$log" 2>&1 &
  set +m
  stop_at_exit "-$!"
  wait $! || die "$(cat "$log")"$'\n'"Block $2 of $1 failed."
  if grep -qE '&( +#.*)?$' <<<"$commands"; then await_node "The node of $1" "$log"; else serve stiled; fi
}

# run_file README N EXPECTED saves a block under the name in its first line, and runs the command there.
run_file() {
  local text said first='^(#|//) ([^ :]+): (.+)$'
  text=$(block "$1" "$2")
  [[ ${text%%$'\n'*} =~ $first ]] || die "Block $2 of $1 must begin with a comment \"FILE: COMMAND\"."
  local file=${BASH_REMATCH[2]} command=${BASH_REMATCH[3]}
  mkdir -p "$(dirname "$file")"
  echo "$text" >"$file"
  said=$(bash -ec "$command" 2>&1 </dev/null) || die "$said"$'\n'"Block $2 of $1 failed: $command"
  grep -qE "$3" <<<"$said" || die "$said"$'\n'"Block $2 of $1 printed nothing like /$3/: $command"
}

# run_program_and_test README PASSED. The program uses the node at address, and prints a token. The test must
# bring its own node, and its output must match PASSED: most runners succeed if they find no test.
run_program_and_test() {
  STILE_ADDRS=$address run_file "$1" 2 '(^|[^0-9])[1-9][0-9]{14,19}($|[^0-9])'
  run_file "$1" 3 "$2"
}

# Each function opening_NAME is a subshell, so that its environment and its node end with it.

opening_go() (
  export GOBIN=$PWD/../bin
  first_in_path "$GOBIN"
  run_install docs/go-client.md 1
  run_program_and_test docs/go-client.md '^ok[[:space:]]+[^ ]+[[:space:]]+[0-9.]+s$'
)

opening_python() (
  python3 -m venv ../venv
  without_go
  first_in_path "$PWD/../venv/bin"
  run_install client/python/README.md 4
  got_pypi ../venv
  run_program_and_test client/python/README.md '[1-9][0-9]* passed'
)

opening_typescript() (
  echo '{}' >package.json
  without_go
  run_install client/typescript/README.md 4
  got_npm
  run_program_and_test client/typescript/README.md ' pass [1-9]'
)

readme_pom() {
  local dependencies
  dependencies=$(block client/java/README.md 1)
  cat <<END
<project>
  <modelVersion>4.0.0</modelVersion><groupId>example</groupId><artifactId>app</artifactId><version>1</version>
  <properties>$(grep -E '<(maven.compiler.release|project.build.sourceEncoding)>' "$root/client/java/pom.xml")</properties>
  <dependencies>$dependencies</dependencies>
</project>
END
}

opening_java() (
  readme_pom >pom.xml
  use_maven
  serve "$(binaries)/stiled"
  without_go
  # The test server unpacks stiled there.
  export XDG_CACHE_HOME=$PWD/../cache
  run_program_and_test client/java/README.md 'Tests run: [1-9]'
  got_maven
)

opening_rust() (
  use_crates
  quiet cargo init --vcs none --name stile-first
  without_go
  first_in_path "$(binaries)"
  run_install client/rust/README.md 4
  got_crates
  run_program_and_test client/rust/README.md 'ok\. [1-9][0-9]* passed'
)

# shellcheck shell=bash disable=SC2154 # lib.sh sets root and work

# redirect_moved_modules gives the copy of the client a file for each private module that has moved.
redirect_moved_modules() {
  local old new
  while read -r old new; do
    echo "export * from \"./$new.js\";" >>"src/$old.ts"
  done < <(grep '^[a-z]' "$root/.ci/released-tests.d/typescript-moved.txt")
}

# released_typescript DIR runs the tests of the release in DIR against today's client.
released_typescript() (
  local release=$1 tree tool file names
  if [ ! -d "$release/client/typescript" ]; then
    echo "${release##*/} has no TypeScript client."
    return 0
  fi
  need node
  tool=$(tool_node) || return
  tree=$(mktemp -d "$work/typescript.XXXXXX")
  copy "$tree" client/typescript || return
  ln -s "$release"/{protocol,server} "$tree" # for their test data
  cd "$tree/client/typescript" || return
  rm -r test examples
  cp -R "$release"/client/typescript/{test,examples} . || return
  ln -s "$tool/node_modules" .
  perl -pi -e 's/STILE_TLS: "on"/STILE_TLS: "maybe"/' test/*.ts # "on" was their example of a wrong value

  sed -En "s/ +# .*//; s/^(all|${release##*/}) +//p" "$root/.ci/released-tests.d/typescript.txt" >excluded
  while IFS= read -r file; do rm -f "test/$file"; done < <(grep '\.test\.ts$' excluded)
  # Node 20 can only select tests by name, so the pattern matches every name but these.
  # A test also runs if its parent matches, and the parent of all tests is <root>.
  names=$(sed '/\.test\.ts$/d; s/[][\\.*+?^$|(){}]/\\&/g' excluded | paste -s -d '|')

  # .ci/api compares the types. Here they would fail the helpers that use private parts.
  node_modules/.bin/tsc -p tsconfig.dist.json || return
  redirect_moved_modules
  node_modules/.bin/tsc --noCheck || return
  STILED=$root/bin/stiled node --test --test-concurrency=2 --test-timeout=300000 \
    --test-reporter=spec --test-name-pattern="^(?!(<root>|$names)\$)" build/test/*.test.js
)

# shellcheck shell=bash disable=SC2154 # lib.sh sets root and work

# released_python DIR runs the Python tests of the release in DIR against today's client and server.
released_python() {
  local release=${1##*/} tests=$1/client/python lib=$work/python-client tool tree commits test options=()
  if [ ! -d "$tests" ]; then
    echo "$release has no Python client."
    return 0
  fi
  tool=$(tool_python) || return
  # Installed, because pytest finds the fixtures by the package's metadata.
  if [ ! -d "$lib" ]; then
    quiet "$tool/bin/pip" install --no-deps --no-build-isolation --target "$lib" "$root/client/python"
    cp "$root/.ci/released-tests.d/python_collector.py" "$lib"
  fi
  while read -r commits test _; do
    [[ $commits == all || ,$commits, == *,$release,* ]] || continue
    if [[ $test == *::* ]]; then options+=(--deselect "tests/$test"); else options+=(--ignore "tests/$test"); fi
  done <"$root/.ci/released-tests.d/python.txt"
  tree=$work/python-tree-$release
  mkdir -p "$tree/client"
  find "$1/" -mindepth 1 -maxdepth 1 ! -name client -exec ln -s {} "$tree" \;
  cp -R "$tests" "$tree/client/"
  # A release with the folder _machine has today's layout already.
  if [ ! -d "$tests/src/stile_lock/_machine" ]; then
    "$tool/bin/python" "$root/.ci/released-tests.d/python_moved.py" "$tree/client/python/tests"/*.py
  fi
  (
    cd "$tree/client/python" &&
      PYTHONPATH=$lib STILED=$root/bin/stiled \
        "$tool/bin/python" -m pytest -p no:cacheprovider -p python_collector --basetemp "$work/python-$release" "${options[@]}"
  )
}

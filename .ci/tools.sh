# shellcheck shell=bash disable=SC2154 # lib.sh sets root
# The tools of the checks, and their versions. Each function tool_NAME prints a directory of
# the cache, and installs the tool there first if it is missing.

from_conda() { micromamba create -qy -p "$PWD/env" --override-channels -c conda-forge "$1" && ln -s env/bin bin; }
from_go() { GOWORK=off GOBIN=$PWD/bin go install "$1"; }

tool_golangci_lint() {
  local version=2.12.2
  if has micromamba; then
    cached tools/golangci-lint-$version from_conda golangci-lint=$version
  else
    cached tools/golangci-lint-$version from_go github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version
  fi
}

tool_shellcheck() {
  local version=0.11.0
  if has micromamba; then
    cached tools/shellcheck-$version from_conda shellcheck=$version
  else
    has shellcheck || die 'This check needs shellcheck, or micromamba to install it. Try: apt-get install shellcheck'
    echo "There is no micromamba to install shellcheck $version, so the system's shellcheck runs." >&2
    mkdir -p "$work/bin" && ln -s "$(command -v shellcheck)" "$work/bin" && echo "$work"
  fi
}

# ruff, mypy, and the packages that the Python client's programs import.
tool_python() {
  local list=$root/client/python/requirements-dev.txt
  cached "tools/python-$(digest "$list" <(python3 -V))" from_pypi -r "$list"
}

from_pypi() {
  need python3
  python3 -m venv . && bin/pip install -q "$@"
}

# Biome, tsc, and the packages that the TypeScript client's programs import.
tool_node() { cached "tools/node-$(digest "$root/client/typescript/package-lock.json")" from_lock_file; }

from_lock_file() {
  need npm
  cp "$root"/client/typescript/package{,-lock}.json . && npm ci --silent --ignore-scripts --include=dev
}

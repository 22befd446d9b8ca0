# shellcheck shell=bash disable=SC2154 # lib.sh sets root, work and cache

# released_rust DIR runs the tests, examples and README of the release in DIR against today's client.
released_rust() (
  local release=$1 tree name skips=()
  if [ ! -d "$release/client/rust" ]; then
    echo "${release##*/} has no Rust client."
    return 0
  fi
  has cargo || die 'This check needs Rust. Install it with rustup: https://rustup.rs'
  tree=$(mktemp -d "$work/rust.XXXXXX")
  copy "$tree" client/rust || return
  ln -s "$release/protocol" "$root/bin" "$tree"
  cd "$tree/client/rust" || return
  rm -r tests
  cp -R "$release"/client/rust/{tests,examples,README.md} . || return

  while IFS= read -r name; do
    skips+=(--skip "$name")
  done < <(sed -En "s/ +# .*//; s/^(all|${release##*/}) +//p" "$root/.ci/released-tests.d/rust.txt")

  export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$cache/cargo/released-tests}
  # Cargo compares times of files, so it could take another tree's build for this one's.
  cargo clean -q -p stile-lock || return
  cargo test -q --all-features --test live -- --exact "${skips[@]}"
)

# shellcheck shell=bash disable=SC2154 # lib.sh sets work
# Nodes on free ports, which end with the shell or subshell that started them.

# stop_at_exit PID takes a process, or with a minus a process group.
stop_at_exit() {
  # A subshell inherits the list, but not the trap.
  [ "${nodes_of-}" = "$BASH_SUBSHELL" ] || nodes=() nodes_of=$BASH_SUBSHELL
  nodes+=("$1")
  trap 'kill -- "${nodes[@]}" 2>/dev/null || true; wait "${nodes[@]#-}" 2>/dev/null || true' EXIT
}

# await_node WHAT LOG sets address.
await_node() {
  for _ in {1..300}; do
    address=$(sed -n 's/.*msg="stiled serves".* listen=\([0-9.:]*\).*/\1/p' "$2")
    [ -z "$address" ] || return 0
    sleep 0.1
  done
  die "$1 does not serve after 30 s. Its log: $(cat "$2")"
}

# serve STILED sets address.
serve() {
  local dir
  dir=$(mktemp -d "$work/node.XXXXXX")
  : >"$dir/log"
  "$1" --listen 127.0.0.1:0 --admin=off --state-dir "$dir/state" 2>"$dir/log" &
  stop_at_exit $!
  await_node "$1" "$dir/log"
}

// Package node runs a node of a cluster: it has all sockets, goroutines and timers, and
// gives them to the packages that decide. A node that runs alone is a cluster of one.
//
// [Node] serves clients. A connection's reader handles each line under the lock of the
// key's shard. The effects are appended to the buffers of the connections that they
// belong to, still under that lock, which keeps them in order. When the reader has no
// whole line left, it flushes those buffers and reads on. So an acquire passes conn.go,
// request.go, package admit, package locktable, shard.go and outbound.go.
//
//   - node.go: settings, start and stop
//   - listen.go: accepting connections, closing idle ones
//   - places.go, restricted.go: the limits on connections, and what a connection over a limit may do
//   - pause.go: the pauses for an account that is refused very often
//   - conn.go: reading a connection, and closing it
//   - request.go, watch.go: what each op does
//   - lifeline.go: the connections that prove the end of a client's process
//   - resumed.go: the name and the end of a lock that another process has resumed
//   - shard.go: the shards of the lock table: their locks, timers and effects
//   - outbound.go: writing answers, and undoing grants that were not sent
//   - commit.go, turns.go: answers that wait for other nodes, and how many may
//   - wait.go: how a reader waits, for whatever reason
//   - room.go: watching the memory, and reporting the limits that refuse new locks
//   - secure.go, proxy.go, addresses.go: TLS, the PROXY protocol, limits per address
//   - gateway.go, gatewayview.go: the node as the HTTP server for locks uses it
//   - httpcaller.go: how the active node learns the address of a caller over HTTP
//   - forwarded.go: the clients of --listen-forward, which are never redirected
//   - account.go, record.go: which account a connection has; the history and the audit log
//   - oldsecrets.go: the connections that use an old secret of their account
//   - inspect.go, listing.go, top.go, oldest.go, counts.go: what operators ask for
//   - survey.go, ranking.go: what is collected while all keys are read
//   - scans.go: the background scans of a large lock table
//   - clock_*.go, errno_*.go, sockopt_*.go, trywrite.go: what differs between systems
//
// [Runtime] runs the node's membership in its cluster. One goroutine, the loop, calls
// the member of package cluster or quorum; all others post to it. The loop also sends the
// heartbeats, and takes the lock of every shard when the role changes: so a node whose loop or
// lock table hangs loses its role.
//
//   - runtime.go: the loop, and what is posted to it
//   - wallclock.go: the clock that epochs come from
//   - standstill.go: whether the loop still runs
//   - environment.go: what a member does through the runtime, and to the lock table
//   - quorum.go: what only a member of package quorum does
//   - quorumlog.go, newlog.go, logfiles.go, logwriter.go: its log on the disk: opening, moving, writing
//   - peeraddresses.go: the file with the peers' last IP addresses
//   - handoff.go: the handoff that an operator asks for
//   - version.go: the cluster version, and what it gates
//   - history.go: the last events
//
// Locks are taken in this order: that of scans, of keyIndex, or of a stream in package cluster; of
// one shard, never two; of the replication log or of an outbound; and under that of an outbound,
// Node.awaitingMu. The clock's lock may be taken under any of them, and that of restrictedConns under none. No system call that can block
// is made under these locks.
package node

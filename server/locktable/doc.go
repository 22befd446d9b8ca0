// Package locktable is the lock table: who holds each key, who waits for it, and
// until when. It is a pure state machine: it does no I/O, starts no goroutine and
// reads no clock. A request and the time come in, and effects, the replies to
// requests, go out.
//
// The table consists of shards. See [Shard] for how to call one. The files:
//
//   - acquire.go: grants, queues or refuses a request
//   - release.go: ends a grant
//   - lease.go: renews leases, and what happens when one ends
//   - queue.go: the waiters of a key, and who is next
//   - nonce.go: repeated and cancelled requests, which their nonce names
//   - spent.go: how long the nonces of finished requests are remembered
//   - terms.go: the share, value and owner that pass from a request to its grant
//   - value.go: the values of grants, and records
//   - owner.go: who has asked for a grant, and the waiters that lose their permission
//   - usage.go: counts what each account holds and waits for
//   - tie.go: the grants and waiters that end after their client's process
//   - resumed.go: who has renewed a grant last, and the end of a resumed lock after that process
//   - mark.go: the soft break, and how that and an untie reach the standbys
//   - ending.go: tells of grants that have ended
//   - watch.go: tells who holds a key, and when that changes
//   - reply.go, replyorder.go: replies, and their order
//   - behind.go: requests whose reply would wait for an older one
//   - session.go: what happens when a connection drops
//   - change.go, apply.go: how changes get to the standbys
//   - snapshot.go: the whole table, for a new standby
//   - standby.go, promotion.go: a shard becomes a standby, or active
//   - merge.go: merges the tables of two nodes that were active at the same time
//   - shard.go, lockstate.go, share.go, request.go: the state itself
//   - store.go, leaseheap.go: how keys, grants and leases are stored without pointers
//   - pool.go: keeps unused requests and queues
//   - list.go, stats.go: what operators see
//   - lookup.go: what the HTTP server asks of any node's table
//   - heap.go, fingerprint.go: a heap, and hashes of keys and nonces
//   - old.go: the calls of earlier releases
//   - check.go, digest.go: invariants and comparisons, for tests
//
// SPEC.md of the protocol module says what clients may rely on.
package locktable

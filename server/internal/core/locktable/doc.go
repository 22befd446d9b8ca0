// Package locktable is the lock table: who holds each key, who waits for it, and
// until when. It is a pure state machine: it does no I/O, starts no goroutine and
// reads no clock. A request and the time come in, and effects, the replies to
// requests, go out.
//
// The table consists of shards. See [Shard] for how to call one. The rules for clients:
//
//   - acquire.go: grants, queues or refuses a request
//   - release.go: ends a grant by a release or a break, or undoes it
//   - lease.go: renews leases, up to their maximum and max-hold, and what happens when one ends
//   - queue.go: the waiters of a key, and who is next
//   - semaphore.go: how many may hold a key together
//   - nonce.go: repeated and cancelled requests, which their nonce names
//   - spent.go: how long the nonces of finished requests are remembered
//   - value.go: the values of grants and waiters
//   - record.go: the records that `once` leaves
//   - watch.go: tells who holds a key, and when that changes
//   - softbreak.go: the break that waits for the holder
//   - lifeline.go: the grants and waiters that end after their client's process
//   - resumed.go: who has renewed a grant last, and the end of a resumed lock after that process
//   - owner.go: who has asked for a grant, and the waiters that lose their permission
//   - stall.go: a lease that runs out while others wait, and the waiters of a frozen client
//   - reply.go, replyorder.go: replies, and their order
//   - deferred.go: requests whose reply would wait for an older one
//   - session.go: what happens when a connection drops
//
// The rules for clusters:
//
//   - change.go, apply.go, readahead.go: how changes get to the standbys
//   - snapshot.go: the whole table, for a new standby
//   - load.go: the stored table, at a start
//   - standby.go, promotion.go: a shard becomes a standby, or active
//   - merge.go, mergeshares.go: merges the tables of two nodes that were active at the same time
//
// What other packages read:
//
//   - list.go, stats.go: what operators see
//   - lookup.go: who is in the way, and what the HTTP server asks of any node's table
//   - usage.go: counts what each account holds and waits for, for the quotas
//   - ending.go: tells the history of grants that have ended
//
// The state, and how it is stored:
//
//   - shard.go, lockstate.go, grant.go, request.go: the state itself
//   - terms.go: the share, value and owner that pass from a request to its grant
//   - store.go, leaseheap.go: how keys, grants and leases are stored without pointers
//   - pool.go: keeps unused requests and queues
//   - heap.go, fingerprint.go: a heap, and hashes of keys and nonces
//   - check.go, digest.go: invariants and comparisons, for tests
//
// SPEC.md of the protocol module says what clients may rely on.
package locktable

// Package outbox decides when an answer may leave the node (sync-mode.md 1). The node and the simulator both run it.
// It is pure: it does no I/O, reads no clock and starts nothing.
//
// The package keeps this invariant:
//
//   - No answer leaves before the changes that it tells of are safe. [Marks] says how far they are.
//   - The answers of a connection leave in order. The only exception is the answer to a release, which may pass a grant.
//   - A new grant is either sent or handed back to be undone, unless the node gives up the answers with its role.
//
// After each call of the lock table, the [Shard] gives its host the table's answers, and says for which position in the
// replication log each answer waits. The host puts each answer into the [Outbox] of the answer's connection. It takes
// from that outbox what may leave, and does so again whenever a mark has moved.
//
// The files:
//
//   - marks.go: how far the replication log is safe
//   - shard.go: what enters the replication log, and which position an answer waits for
//   - outbox.go: the answers of one connection, and which of them may leave
//   - loan.go: the large buffers that the connections share
//   - grant.go: the lease that a grant tells, and the grants that a release may pass
//   - undo.go: the grants that no client gets, and the end of a connection
package outbox

// Package quorum decides which node is active by consensus: one node at a time, and only with a
// majority of the cluster. Every change of the lock table is an entry of a log that a majority has
// on its disks before a client is told of it. So no lock has two holders, also in a partition, and
// locks survive the death of all processes.
//
// A [Member] takes the place of that of package cluster, which decides by priority alone. The
// consensus itself is that of go.etcd.io/raft, which the comments call the engine. This package adds
//
//   - member.go: the state of a node, and how it drives the engine
//   - engine.go: the engine, and what it last said
//   - links.go: which peers can be reached
//   - heartbeat.go: what a node tells its peers of itself, and when
//   - election.go: when to become a candidate, so that the order of the list of peers decides
//   - stepdown.go: when the active node steps down, and why it says so
//   - failback.go: when the role moves although nobody has asked for it
//   - handoff.go: how the role is passed on, and to whom; the handoff that an operator asks for
//   - stop.go: what a node waits for before its process ends
//   - mode.go: whether clients are served, redirected, held or refused
//   - epoch.go: the epoch of the next tokens
//   - table.go: the lock table as a product of the log
//   - snapshot.go: snapshots of the table within the log
//   - clock.go: how much of a lease is left when a node reads an old entry
//   - storage.go: the log on the disk
//   - tail.go, readback.go, enginelog.go: the part of it that is in memory, and how the rest is read
//   - founding.go: the first configuration of a cluster, and the lists of peers that fit a log
//   - membership.go: how members are added, replaced and removed
//   - recovery.go: logs that have lost entries, and clusters that have lost their majority
//   - rewrite.go, room.go: files that have lost data, and disks that are small
//   - version.go: the cluster version
//   - guests.go: nodes that are being added or removed
//   - removed.go: a removed node that comes back with its log
//   - stall.go, progress.go: disks that hang, and changes that don't commit
//   - message.go, status.go: messages between nodes; what operators see
//   - old.go: names of an earlier release
//
// Like cluster it is pure: it does no I/O, reads no clock and starts no goroutine.
//
// # Entries of the log
//
// The active node changes its table first, and then proposes the changes. Answers wait until they
// are committed. If the node loses its role before, its table has changes that may never be
// committed: it resets its clients, and reads its table from the log again.
//
// A snapshot of the table is a part of the log: rows of the table, between the changes. When it is
// complete and committed, every member removes the log before it. So a snapshot needs no file and
// no transfer of its own, and the active node serves meanwhile.
package quorum

// Package quorum decides which node is active by consensus: one node at a time, and only with a
// majority of the cluster. Every change of the lock table is an entry of a log that a majority has
// on its disks before a client is told of it. So no lock has two holders, also in a partition, and
// locks survive the death of all processes.
//
// A [Member] takes the place of that of package cluster, which decides by priority alone. The
// consensus itself is that of go.etcd.io/raft, which the comments call the engine. This package adds the rest:
//
//   - member.go: the state of a node, and how it drives the engine
//   - engine.go: the engine, and what it last said
//   - links.go, heartbeat.go: which peers can be reached; what a node tells them of itself
//   - message.go, status.go: messages between nodes; what operators see
//   - version.go: the cluster version
//
// Who is active (quorum.md 1):
//
//   - election.go: when to become a candidate, so that the order of the list of peers decides
//   - stepdown.go, progress.go: when the active node steps down; changes that don't commit
//   - handoff.go: how the role is passed on, and to whom; the handoff that an operator asks for
//   - failback.go: when the role moves although nobody has asked for it
//   - stop.go: what a node waits for before its process ends
//
// Answers and leases (quorum.md 2):
//
//   - table.go, apply.go: the lock table as a product of the log; how the changes of an entry reach the shards
//   - commit.go: proposing changes, and releasing their answers when a majority has them
//   - mode.go: whether clients are served, redirected, held or refused
//   - epoch.go: the epoch of the next tokens
//   - clock.go: how much of a lease is left when a node reads an old entry
//
// Members (quorum.md 4):
//
//   - founding.go: the first configuration of a cluster
//   - peerlist.go: the lists of peers that fit a log
//   - membership.go: how members are added, replaced and removed
//   - guests.go: nodes that list this one, and that it does not list
//   - removed.go: a removed node that comes back with its log
//
// The log (quorum.md 3, and its sections from 5 on):
//
//   - storage.go, stall.go: the log on the disk; disks that hang
//   - recovery.go: restored disks, and clusters that have lost their majority
//   - fromtable.go: a log that begins with the table of sync mode
//   - lostend.go: a log that has lost its end
//   - lostfiles.go, rewrite.go: files that were removed or cut; how the log is written again
//   - snapshot.go, room.go: snapshots of the table within the log; how often the room on the disk needs one
//   - diskspace.go: when the cluster has no room for new locks
//   - volume.go, tablesize.go: when a volume is short of space; how much of it the table needs
//   - overtaken.go: rows that an earlier release has written behind later changes
//   - tail.go, readback.go, enginelog.go: the part of the log that is in memory, and how the rest is read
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

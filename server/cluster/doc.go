// Package cluster decides which node of a cluster is active, and keeps the lock
// table of each node in step with the active one's. It is pure: it gets events
// and the time, and calls the methods of an [Environment] and a [Table]. It does
// no I/O, starts no goroutine and reads no clock, so the real node and the
// simulator run the same code.
//
// A [Member] applies the rules of CLUSTER.md in the server module. Each section
// has its file:
//
//   - election.go: which node becomes active (CLUSTER.md 1.1)
//   - failure.go, heartbeat.go: which peers are reachable (CLUSTER.md 1.2)
//   - pause.go: what a node does after it was paused (CLUSTER.md 1.3)
//   - epoch.go: which epochs are known, stored and taken (CLUSTER.md 1.4)
//   - mode.go: whether clients are answered (CLUSTER.md 1.5)
//   - handoff.go, eligibility.go: the handoff of the role, at a stop or to a
//     node of higher priority (CLUSTER.md 1.6)
//   - request.go: the handoff that an operator asks for
//   - splitbrain.go, merge.go: two active nodes that meet (CLUSTER.md 1.7)
//   - standbys.go: which standbys are sent changes (CLUSTER.md 1.8)
//   - insync.go: which standbys must have applied a change before it is
//     answered (CLUSTER.md 1.9)
//   - settings.go: lists of peers and settings that differ between nodes
//     (CLUSTER.md 1.11)
//   - version.go: the cluster version (CLUSTER.md 1.13)
//
// The rest serves them all:
//
//   - member.go: the state of a node, and its events
//   - term.go: how a node becomes active, and steps down
//   - replica.go, feed.go: the table and the streams that keep it in step
//   - contract.go: the names that this package shares with package quorum
//   - environment.go: the interfaces to the outside
//   - message.go, codec.go: the messages between nodes
//   - status.go: what an operator sees
//
// The rules are level-triggered: an event only changes what the node knows, and
// then all rules are applied to that. So an event that comes in an unexpected
// state is not lost.
package cluster

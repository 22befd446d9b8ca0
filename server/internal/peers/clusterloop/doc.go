// Package clusterloop runs a node's member of package cluster or quorum, and gives it links, a disk and clocks.
//
// One goroutine, the loop, calls the member, and other goroutines post their calls to the loop. A pass is one such call,
// after which the node is told what has changed. While the loop is idle, a link's reader or the writer of the stored table
// makes its pass itself, which saves a change of threads.
//
// The loop also sends the heartbeats, and takes the lock of every shard when the role changes. So a node whose loop or
// lock table hangs loses its role.
//
//   - start.go: the settings, and how the parts are joined
//   - loop.go: the loop, what is posted to it, and its end
//   - standstill.go: whether the loop still runs
//   - environment.go: what every member does through the loop
//   - driver.go: what the loop leaves to the driver of an algorithm
//   - priority.go, tablefile.go: the driver of package cluster, and the stored table that sync mode adds to it
//   - parts.go: loading the stored table on several cores
//   - quorum.go: the driver of package quorum
//   - links.go: the events of the links with the peers
//   - settings.go: the settings that are compared in a handshake, and a handshake that fails after a reload
//   - shutout.go: how many nodes can shut another out, and what operators are told of it
//   - peeraddresses.go: the file with the peers' last IP addresses
//   - epochs.go: storing epochs, and using their tokens
//   - wallclock.go: the clock that epochs come from
//   - bootclock_*.go: the clock that tells of a pause, even if the machine has slept
//   - handoff.go: the handoff that an operator asks for
//   - clusterversion.go: passing on the cluster version, and peers that do not speak it
//   - status.go: the cluster as operators see it
package clusterloop

// Package raftlog keeps the Raft log of quorum mode in a node's state directory. Package wal has the
// format and the upkeep of the files, and package quorum decides what is written.
//
//   - open.go: opening the log at a start, and the errors of a damaged one
//   - newlog.go: how a new log is told from one that has lost its data
//   - files.go: where the files are
//   - migration.go: moving them from where earlier releases began each log
//   - volume.go: moving them to a volume of their own
//   - writer.go: the goroutine that writes and reads the log
//   - lostfiles.go: files that are removed or cut while the node runs
//   - diskspace.go: watching the free space
//   - discardlog.go, forcenewcluster.go: the two repairs of a stopped node
//   - fromtable.go: beginning a log with the table of sync mode
package raftlog

// Package tablefile keeps the lock table of a node in sync mode on its disk (sync-mode.md 6). Package wal has the
// files, their checksums and their upkeep. Package cluster decides what follows from the state of the disk.
//
// [File] starts no goroutine and gets its clock and its files from outside, so the simulator runs it too.
//
//   - batch.go: the format of a batch
//   - load.go: which batches make the table at a start
//   - abandoned.go: removing the rows of a snapshot that 63cbf742 has left unfinished
//   - inbox.go: what the member asks for
//   - compose.go: the next batch, from the replication log and the rows of a snapshot
//   - file.go: writes and flushes
//   - spare.go: the file to which a snapshot is written
//   - upkeep.go: what is done every second, and the recovery from a failure
//   - space.go: when a snapshot is due, and whether the disk has space
//
// The rest is for a real node:
//
//   - dir.go: the files in the state directory
//   - open.go: opening them, or setting them aside, at a start
//   - writer.go: the goroutines that write and flush
//   - boot_*.go: telling one boot of the machine from another
package tablefile

// Package replication copies the active node's lock table to the standbys. Each term has a
// log, in which every change of the table is a record with a position.
//
//	shards --records--> Log -----> Sender --frames--> Receiver --> Sink, the copy
//	shards --rows-----> Source --^
//
// A standby that has a part of the term gets the records after it, as long as the log has
// them. Any other standby gets a snapshot: the rows of the table, and the records of the
// changes meanwhile, in the order in which they were true. The active node never waits for
// a standby, and the log has a fixed size: a standby that is too slow needs a new stream.
//
// The package does no I/O, starts nothing and reads no clock. Only Log is safe for
// concurrent use.
//
//   - log.go: the last records of a term
//   - stream.go: the frames of a stream, their Sender and their Receiver
//   - source.go: the rows of a table, for a snapshot
//   - reader.go: the records of a log, to store them elsewhere
//   - count.go: how many bytes the locks among some records take
//   - codec.go: records as bytes
//   - position.go: epochs and positions
package replication

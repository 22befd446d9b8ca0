package contract

// Durability is where a change must be before a client hears of it. The settings choose it once, when the node starts.
type Durability uint8

const (
	// Memory is async mode: no answer waits.
	Memory Durability = iota
	// Standbys is sync mode without a disk, which the test server runs: an answer waits for the standbys in sync.
	Standbys
	// Disk is sync mode: an answer waits for the node's stored table, and for the standbys in sync.
	Disk
	// Quorum is quorum mode: an answer waits for the disks of a majority.
	Quorum
)

// AnswersWait reports whether an answer can leave only when its change is committed.
func (d Durability) AnswersWait() bool { return d != Memory }

// IsSync reports whether the node is in sync mode, with or without a disk.
func (d Durability) IsSync() bool { return d == Standbys || d == Disk }

// Package versions has the range of cluster versions that this release speaks. The cluster
// version is the version of all that nodes store and exchange: docs/internals/formats.md lists the
// formats of each.
package versions

import "fmt"

const (
	// Oldest is the lowest version at which a node runs. A node reads the files of lower versions,
	// but refuses a peer that does not speak this one.
	Oldest = 4

	// GuardedTable is the version from which a stored table has an identity, its files are named *.wal, and the
	// node gives none of their space back.
	GuardedTable = 5

	// LongRecords is the version from which the max-lease of a node does not limit the record of a job.
	LongRecords = 5

	// ShutOut is the version from which a node knows the notice that its cluster secret was removed.
	ShutOut = 5

	// Newest is the highest version that this release can read and write.
	Newest = 5
)

// LaterError says that a later release has written a file. Trying again can't succeed.
type LaterError struct {
	What  string // the file or directory
	Found string // what it has that this release lacks, such as its version
}

// Later returns the error for a file with a version above Newest.
func Later(what string, version uint64) *LaterError {
	return &LaterError{What: what, Found: fmt.Sprintf("version %d", version)}
}

func (e *LaterError) Error() string {
	return fmt.Sprintf("%s was written by a later release: it has %s, and this release reads up to version %d; "+
		"keep the state directory as it is, and run the later release", e.What, e.Found, Newest)
}

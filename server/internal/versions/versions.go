// Package versions has the range of cluster versions that this release speaks. The cluster
// version is the version of all that nodes store and exchange: docs/internals/formats.md lists the
// formats of each.
package versions

import "fmt"

const (
	// Oldest is the version of a cluster before its nodes have agreed on a higher one.
	Oldest = 1

	// Agreed is the first version that nodes announce and store.
	Agreed = 2

	// Values is the first version whose grants and waiters may have a value and an owner.
	Values = 3

	// LogOnDisk is the first version whose quorum log has space written ahead, and only its tail in memory.
	LogOnDisk = 4

	// Lifelines is the first version whose grants can be untied from a lifeline.
	Lifelines = 4

	// SoftBreaks is the first version whose grants can be broken softly.
	SoftBreaks = 4

	// Newest is the highest version that this release can read and write.
	Newest = LogOnDisk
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

package wal

// lowSpace is too little on a volume of twice that size or more, because other programs may be filling the volume.
const lowSpace = 32 << 20

// Space is a measurement of a log and its volume, in bytes.
type Space struct {
	Log          int64 // the length of the log's files
	Preallocated int64 // what the file system has given those files beyond their length
	Removed      int64 // what removed files still take; see RemovedFiles
	Free         int64
	Volume       int64 // the size of the volume; 0 if the file system doesn't report its space
}

// Reported is false if the file system does not tell its free space.
func (s Space) Reported() bool { return s.Volume > 0 }

// Taken is how much of the volume the log takes.
func (s Space) Taken() int64 { return s.Log + s.Preallocated + s.Removed }

// Capacity is how much of the volume the log could take.
func (s Space) Capacity() int64 { return s.Taken() + s.Free }

// IsLow reports whether so few bytes are left that operators should know, however small the log is.
func (s Space) IsLow(left int64) bool { return left < min(lowSpace, s.Volume/2) }

// Filler names what has taken most of the volume. own is the name for the log's files.
func (s Space) Filler(own string) string {
	others := s.Volume - s.Capacity()
	if others > s.Capacity() {
		return "other files"
	}
	return own
}

// TooFull returns the problem of a disk that has no space for new locks. They are granted all the same if the nodes that
// unless names have space. sizes describes the disk.
func TooFull(unless, sizes string) string {
	return "the disk is too full for new locks, which are refused unless " + unless + " has space: " + sizes +
		"; enlarge the volume, remove other files, or release locks"
}

// FillingUp returns the problem of a disk that will soon be too full. sizes describes the disk.
func FillingUp(sizes string) string {
	return "the disk is filling up: " + sizes + "; enlarge the volume before new locks are refused"
}

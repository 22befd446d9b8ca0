package wal

import "time"

// freedWithin is how long a removed file may take to become free space. Remove shrinks a file by up to 50 MiB a
// second, and the file of ten million locks has several GiB.
const freedWithin = 10 * time.Minute

// RemovedFiles estimates how much of a volume the removed files of a log still take. The room of a node is its log
// plus its free space, and a removed file is neither for a time: Remove shrinks the file in steps, XFS, btrfs
// and ZFS free it in the background, and a backup may have it open. So the room that goes missing with a removal
// counts as part of the log until it is back (quorum.md 6).
//
// The estimate is wrong if the space never comes back, as with a hard link. That is safe, because the estimate never
// adds to the free space, by which a node notices a filling volume and decides whether a snapshot fits. The error is
// at most the largest size that the log has had, and ends freedWithin after the last removal.
//
// RemovedFiles is pure, so that the simulator can use it. The zero value has had no measurement.
type RemovedFiles struct {
	log, free, removed int64         // at the last measurement
	until              time.Duration // when removed is given up
}

// Measure takes the bytes that the log's files take, and those that are free. It returns those of the removed files.
func (r *RemovedFiles) Measure(now time.Duration, log, free int64) int64 {
	most := r.removed // so space that has come back, and that another program takes later, is not counted again
	switch {
	case log < r.log:
		most = max(most, r.log)
		r.until = now + freedWithin
	case now >= r.until:
		most = 0
	}
	missing := r.log + r.free + r.removed - log - free
	r.log, r.free = log, free
	r.removed = max(0, min(missing, most))
	return r.removed
}

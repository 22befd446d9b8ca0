package disk

import "math"

// maxSpace is the greatest size that Space returns, so that a sum of a few sizes does not overflow. Some network
// file systems report 8 EiB or more.
const maxSpace = math.MaxInt64 / 4

// undefined is the -1 with which macOS and FreeBSD fill a field that a file system lacks. Linux uses 0 (statfs(2)).
const undefined = math.MaxUint64

// blockCounts is what a file system reports of a volume.
type blockCounts struct {
	unit                   int64  // the bytes of a block
	total, free, available uint64 // available is without the blocks that are reserved for root
}

// space returns the results of Space.
func (c blockCounts) space() (free, size int64) {
	total, available := c.total, c.available
	if total == undefined {
		total = 0
	}
	if available == undefined {
		available = c.free
	}
	if available == undefined || c.unit <= 0 {
		return 0, 0
	}
	// The BSDs count below zero while root uses its reserve, and NFS passes that on.
	negative := available > math.MaxInt64 && available > total
	if negative {
		available = 0
	}
	return c.bytes(available), c.bytes(max(total, available))
}

func (c blockCounts) bytes(blocks uint64) int64 {
	if blocks > uint64(maxSpace/c.unit) {
		return maxSpace
	}
	return int64(blocks) * c.unit
}

package disk

import (
	"cmp"
	"syscall"
)

// blockSize is the unit of the counts in s. On Linux, Bsize is only the best size for a transfer, which FUSE and
// virtiofs set to as much as 1 MiB. It must do if Frsize is undefined.
func blockSize(s *syscall.Statfs_t) int64 {
	return int64(cmp.Or(s.Frsize, s.Bsize))
}

package disk

import "syscall"

// blockSize is the unit of the counts in s. On Linux, Bsize is only the best size for a transfer, which FUSE and
// virtiofs set to as much as 1 MiB.
func blockSize(s *syscall.Statfs_t) int64 {
	return int64(s.Frsize)
}

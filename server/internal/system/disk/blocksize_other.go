//go:build unix && !linux

package disk

import "syscall"

// blockSize is the unit of the counts in s. macOS and FreeBSD have no Frsize, and give the unit in Bsize.
func blockSize(s *syscall.Statfs_t) int64 { return int64(s.Bsize) }

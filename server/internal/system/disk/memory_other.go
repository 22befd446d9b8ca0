//go:build !linux

package disk

// IsInMemory can tell only on Linux.
func IsInMemory(string) bool { return false }

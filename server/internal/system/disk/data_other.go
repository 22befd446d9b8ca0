//go:build !linux

package disk

import "os"

// syncData is a full sync: on macOS nothing less reaches the medium.
func syncData(f *os.File) error { return f.Sync() }

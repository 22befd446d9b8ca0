package disk

import "io/fs"

// isMountPoint is false for every plain directory: a mount point is a kind of link.
func isMountPoint(string, fs.FileInfo) bool { return false }

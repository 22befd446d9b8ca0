// Package slowdisk mounts ext4, with its journal, on a device in which each write takes a set time.
//
// The device is a loop device over a FUSE file. It takes one write at a time, and a flush costs nothing
// further, as on a network disk without a volatile cache. Only other processes may use the files: a Go
// program can deadlock on a file system that it serves itself.
package slowdisk

import "time"

// WriteTakes is the delay of each write.
const WriteTakes = time.Millisecond

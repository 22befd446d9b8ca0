// Package slowdisk mounts ext4, with its journal, on a device in which each write takes a set time.
//
// The device takes one write at a time, and a flush costs nothing further, as on a network disk without
// a volatile cache. Only other processes may use the files, as package loopdisk explains.
package slowdisk

import "time"

// WriteTakes is the delay of each write.
const WriteTakes = time.Millisecond

// Package loopdisk mounts a file system of the kernel on a device whose blocks this process serves, so that a
// benchmark can make the device slow, and a test can cut its power.
//
// The device is a loop device over a FUSE file. It needs Linux, root and /dev/fuse. Only other processes may use
// the files: a Go program can deadlock on a file system that it serves itself.
package loopdisk

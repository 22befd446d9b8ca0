// Package disk has file systems in memory that know what was synced, so that a test can cut their power.
//
// The model keeps only what POSIX promises. The sync of a file does not save its name, and the sync
// of a directory does not save the data of its files. It is in cache.go, power.go, model_linux.go and
// fuse_linux.go. With health_linux.go it can also be slow, full or failing.
//
// The kernel's ext4 and xfs run on a device that keeps only the blocks that were flushed. The device
// is in blocks.go and device_linux.go, and the file system on it in volume_linux.go.
package disk

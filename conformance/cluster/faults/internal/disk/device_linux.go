package disk

import (
	"context"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// device is the FUSE file behind a loop device, for one boot. The loop device turns each flush into an fsync.
type device struct {
	fs.Inode
	*supply
	size   uint64
	blocks *blocks
	// creations is a fanotify descriptor with an event for each new file, or 0. The blocks don't show a creation.
	creations int
}

var _ interface {
	fs.NodeGetattrer
	fs.NodeOpener
	fs.NodeReader
	fs.NodeWriter
	fs.NodeFsyncer
} = (*device)(nil)

func (d *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode = 0o600
	out.Size = d.size
	return 0
}

// Open turns the kernel's page cache off, so that each write arrives at once.
func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (d *device) Read(_ context.Context, _ fs.FileHandle, dest []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.blocks.read(dest, offset)
	return fuse.ReadResultData(dest), 0
}

func (d *device) Write(_ context.Context, _ fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	d.apply("write", func() { d.blocks.write(data, offset) })
	return uint32(len(data)), 0
}

func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	time.Sleep(syncTakes)
	d.apply("sync", d.blocks.flush)
	return 0
}

// apply makes a change. After a power cut it waits until the next boot has its copy of the blocks,
// and then makes the change too, so that the kernel can unmount the old file system without errors.
func (d *device) apply(op string, change func()) {
	if d.sawCreation() {
		d.change(Change{Op: "create"}, func() {})
	}
	powered := d.change(Change{Op: op}, change)
	if !powered {
		d.mu.Lock()
		defer d.mu.Unlock()
		change()
	}
}

// watchCreations begins to notice the files that are created in the file system at dir.
func (d *device) watchCreations(dir string) error {
	events, err := unix.FanotifyInit(unix.FAN_CLOEXEC|unix.FAN_NONBLOCK|unix.FAN_REPORT_FID, 0)
	if err != nil {
		return err
	}
	d.mu.Lock()
	d.creations = events
	d.mu.Unlock()
	return unix.FanotifyMark(events, unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, unix.FAN_CREATE, unix.AT_FDCWD, dir)
}

// sawCreation reports whether a file was created since the last call.
func (d *device) sawCreation() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.creations == 0 {
		return false
	}
	var events [4096]byte
	size, _ := unix.Read(d.creations, events[:]) // it fails if there is no event
	return size > 0
}

func (d *device) stopWatching() error {
	d.mu.Lock()
	events := d.creations
	d.creations = 0
	d.mu.Unlock()
	if events == 0 {
		return nil
	}
	return unix.Close(events)
}

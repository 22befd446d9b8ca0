package disk

import (
	"time"

	"golang.org/x/sys/unix"
)

// device is the content of a loop device, for one boot.
type device struct {
	*supply
	blocks *blocks
	// creations is a fanotify descriptor with an event for each new file, or 0. The blocks don't show a creation.
	creations int
}

func (d *device) ReadAt(dest []byte, offset int64) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.blocks.read(dest, offset)
	return len(dest), nil
}

func (d *device) WriteAt(data []byte, offset int64) (int, error) {
	d.apply("write", func() { d.blocks.write(data, offset) })
	return len(data), nil
}

func (d *device) Sync() error {
	time.Sleep(syncTakes)
	d.apply("sync", d.blocks.flush)
	return nil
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

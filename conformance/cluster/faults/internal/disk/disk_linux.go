package disk

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Disk is a mounted file system. Only other processes may use its files: a Go program can
// deadlock on a file system that it serves itself.
type Disk struct {
	mountPoint string
	size       int
	root       fs.Inode
	server     *fuse.Server
	boot       *boot
	boots      int
}

// boot is a disk from one power cut to the next. Each has a directory of its own in the mount, so
// that the kernel's caches know nothing of an earlier one.
type boot struct {
	size int

	mu    sync.Mutex
	cache *cache
	// failBefore is asked before each change whether the power fails now.
	failBefore func(Change) bool
	failed     chan struct{} // closed when the power has failed
	over       chan struct{} // closed when the calls that have hung since then may end
}

// Change is an operation that changes a disk.
type Change struct {
	Op   string // create, write, truncate, sync, rename or remove
	Name string
}

func (c Change) String() string { return c.Op + " " + c.Name }

// Mount mounts an empty disk that reports the given size. It needs the permission to mount, and /dev/fuse.
func Mount(mountPoint string, size int) (*Disk, error) {
	err := os.MkdirAll(mountPoint, 0o700)
	if err != nil {
		return nil, err
	}
	d := &Disk{mountPoint: mountPoint, size: size}
	// Nothing changes the files behind the kernel's back, so it may remember their attributes.
	remember := time.Hour
	d.server, err = fs.Mount(mountPoint, &d.root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, DisableXAttrs: true, Name: "stile-disk"},
		EntryTimeout: &remember,
		AttrTimeout:  &remember,
	})
	if err != nil {
		return nil, fmt.Errorf("mounting a FUSE file system: %w", err)
	}
	d.Replace()
	return d, nil
}

// Unmount removes the disk. The programs that use it must have ended.
func (d *Disk) Unmount() error { return d.server.Unmount() }

// Dir is the directory with the disk's files. It is another one after Reboot or Replace.
func (d *Disk) Dir() string { return filepath.Join(d.mountPoint, fmt.Sprint(d.boots)) }

// Replace makes the disk an empty one.
func (d *Disk) Replace() { d.start(&cache{root: newDirectory()}) }

func (d *Disk) start(c *cache) {
	d.boots++
	d.boot = &boot{size: d.size, cache: c, failed: make(chan struct{}), over: make(chan struct{})}
	d.root.AddChild(fmt.Sprint(d.boots), d.boot.inode(context.Background(), &d.root, c.root, "."), false)
}

// FailBefore makes the power fail just before the first change for which the function returns true.
// The channel is closed then.
func (d *Disk) FailBefore(now func(Change) bool) <-chan struct{} {
	d.boot.mu.Lock()
	defer d.boot.mu.Unlock()
	d.boot.failBefore = now
	return d.boot.failed
}

// Fail makes the power fail now, unless it has failed. From then on every change hangs, because a
// program on a real machine would not see an error either.
func (d *Disk) Fail() {
	d.boot.mu.Lock()
	defer d.boot.mu.Unlock()
	if d.boot.hasPower() {
		close(d.boot.failed)
	}
}

// Reboot brings the power back. The program that used the disk must have been sent SIGKILL, which
// can only end it now that its calls return.
func (d *Disk) Reboot(loss Loss, random *rand.Rand) {
	d.Fail()
	close(d.boot.over)
	d.start(d.boot.cache.afterPowerCut(loss, random))
}

func (b *boot) hasPower() bool {
	select {
	case <-b.failed:
		return false
	default:
		return true
	}
}

// change makes a change, and reports whether there was power for it.
func (b *boot) change(c Change, apply func()) bool {
	b.mu.Lock()
	if b.hasPower() && b.failBefore != nil && b.failBefore(c) {
		close(b.failed)
	}
	powered := b.hasPower()
	if powered {
		apply()
	}
	b.mu.Unlock()
	if !powered {
		<-b.over
	}
	return powered
}

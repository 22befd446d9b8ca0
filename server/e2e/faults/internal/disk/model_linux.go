package disk

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// model is the Disk of the kind Model.
type model struct {
	*boot
	*health
	mountPoint string
	size       int
	root       fs.Inode
	server     *fuse.Server
	boots      int
}

var _ Faulty = (*model)(nil)

// boot is a disk from one power cut to the next. Each has a directory of its own in the mount, so
// that the kernel's caches know nothing of an earlier one.
type boot struct {
	*supply
	health *health
	size   int
	cache  *cache
}

func mountModel(mountPoint string, size int) (Disk, error) {
	err := os.MkdirAll(mountPoint, 0o700)
	if err != nil {
		return nil, err
	}
	d := &model{health: newHealth(), mountPoint: mountPoint, size: size}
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
	return d, d.Replace()
}

// Unmount implements Disk.
func (d *model) Unmount() error { return d.server.Unmount() }

// Dir implements Disk.
func (d *model) Dir() string { return filepath.Join(d.mountPoint, fmt.Sprint(d.boots)) }

// Replace implements Disk.
func (d *model) Replace() error {
	d.start(&cache{root: newDirectory()})
	return nil
}

func (d *model) start(c *cache) {
	d.boots++
	d.boot = &boot{supply: newSupply(), health: d.health, size: d.size, cache: c}
	d.root.AddChild(fmt.Sprint(d.boots), d.inode(context.Background(), &d.root, c.root, "."), false)
}

// Reboot implements Disk.
func (d *model) Reboot(loss Loss, random *rand.Rand) error {
	d.Fail()
	close(d.over)
	d.start(d.cache.afterPowerCut(loss, random))
	return nil
}

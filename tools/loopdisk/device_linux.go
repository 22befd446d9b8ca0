package loopdisk

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Blocks is the content of a device. Sync is called for each flush.
type Blocks interface {
	io.ReaderAt
	io.WriterAt
	Sync() error
}

// Config describes a device.
type Config struct {
	// Dir is an empty directory, in which the device's file appears.
	Dir    string
	Blocks Blocks
	Size   uint64
	// MaxWrite is the length above which a write arrives in parts. 0 leaves it to FUSE.
	MaxWrite int
}

// Device is a file that this process serves.
type Device struct {
	dir     string
	server  *fuse.Server
	unmount func() error
}

const fileName = "blocks"

// Serve starts a device. The caller must unmount it.
func Serve(config Config) (*Device, error) {
	root := new(fs.Inode)
	server, err := fs.Mount(config.Dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, DisableXAttrs: true, MaxWrite: config.MaxWrite, Name: "stile-device"},
		OnAdd: func(ctx context.Context) {
			blocks := &file{blocks: config.Blocks, size: config.Size}
			root.AddChild(fileName, root.NewPersistentInode(ctx, blocks, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return nil, fmt.Errorf("mounting a FUSE file system: %w", err)
	}
	d := &Device{dir: config.Dir, server: server}
	d.unmount = func() error { return syscall.Unmount(d.dir, syscall.MNT_DETACH) }
	// go-fuse lets children inherit its /dev/fuse. If this process were killed, a node would keep the
	// device alive without a server, and wait for it for ever.
	err = unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC)
	if err != nil {
		return nil, errors.Join(err, d.Unmount())
	}
	return d, nil
}

// File returns the path of the device's file, which mkfs can format.
func (d *Device) File() string { return filepath.Join(d.dir, fileName) }

// script keeps the file system and the device mounted until its input ends.
const script = `mount -t "$0" -o "$1" "$2" "$3" && echo mounted && { read -r _; umount --lazy "$3"; }
status=$?
umount --lazy "$4" && exit $status`

// Mount mounts the device's file system at dir. The options are those of mount, and must include loop.
//
// It leaves the mounts to a shell. If this process were killed with the last reference to the file system,
// the kernel would wait for ever for the device that it serves.
func (d *Device) Mount(kind, options, dir string) error {
	cmd := exec.Command("sh", "-c", script, kind, options, d.File(), dir, d.dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl+C must not end it
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	err := errors.Join(inErr, outErr, cmd.Start())
	if err != nil {
		return err
	}
	d.unmount = func() error {
		err := errors.Join(in.Close(), cmd.Wait())
		if err != nil {
			return fmt.Errorf("%s at %s: %w: %s", kind, dir, err, &complaints)
		}
		return nil
	}
	_, err = bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return errors.Join(err, d.Unmount())
	}
	return nil
}

// Unmount removes the file system and the device. It only detaches them, because the namespaces of running
// nodes have copies. Further calls do nothing.
func (d *Device) Unmount() error {
	unmount := d.unmount
	d.unmount = func() error { return nil }
	return unmount()
}

// Wait returns when the kernel has released the device after Unmount, and uses its blocks no more.
func (d *Device) Wait() { d.server.Wait() }

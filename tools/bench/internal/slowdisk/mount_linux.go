package slowdisk

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const size = 2 << 30

// script makes the file system without the delay, and mounts it until its input ends. So the mounts
// also go away if this process is killed.
const script = `PATH=$PATH:/usr/sbin:/sbin
mkfs.ext4 -qF -b 4096 -O has_journal -E lazy_itable_init=0,lazy_journal_init=0 "$0.image" >&2 &&
	mount -t ext4 -o loop "$0.device/blocks" "$0" &&
	{ echo mounted; read -r _; umount --lazy "$0"; }
status=$?
umount --lazy "$0.device" && exit $status`

// Mount creates the directory dir, and mounts an empty disk there. Two further files get names that
// begin with dir. It needs root, /dev/fuse, loop devices and mkfs.ext4.
func Mount(dir string) (unmount func() error, err error) {
	err = errors.Join(os.Mkdir(dir, 0o700), os.Mkdir(dir+".device", 0o700))
	if err != nil {
		return nil, err
	}
	image, err := os.Create(dir + ".image")
	if err != nil {
		return nil, err
	}
	err = serve(dir+".device", image)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("serving the slow disk with FUSE: %w", err), image.Close())
	}

	cmd := exec.Command("sh", "-c", script, dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl+C must not end it
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	err = errors.Join(inErr, outErr, cmd.Start())
	if err != nil {
		return nil, errors.Join(err, syscall.Unmount(dir+".device", syscall.MNT_DETACH))
	}
	unmount = func() error {
		err := errors.Join(in.Close(), cmd.Wait())
		if err != nil {
			return fmt.Errorf("the slow disk at %s: %w: %s", dir, err, &complaints)
		}
		return nil
	}
	_, err = bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return nil, errors.Join(unmount(), err)
	}
	return unmount, nil
}

// serve mounts a directory with the file blocks, and closes the image when the kernel has released that file.
func serve(dir string, image *os.File) error {
	err := image.Truncate(size)
	if err != nil {
		return err
	}
	root := new(fs.Inode)
	server, err := fs.Mount(dir, root, &fs.Options{
		// FUSE would split a larger write, and each part would be delayed.
		MountOptions: fuse.MountOptions{DirectMountStrict: true, DisableXAttrs: true, MaxWrite: 1 << 20, Name: "stile-slow-disk"},
		OnAdd: func(ctx context.Context) {
			root.AddChild("blocks", root.NewPersistentInode(ctx, &device{image: image}, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return err
	}
	go func() {
		server.Wait()
		_ = image.Close() // nobody needs its content
	}()
	// go-fuse lets children inherit its /dev/fuse. If this process were killed, a node would keep the
	// device alive without a server, and wait for it for ever.
	return unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC)
}

// device is the file behind the loop device.
type device struct {
	fs.Inode
	image *os.File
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
	out.Size = size
	return 0
}

// Open turns the kernel's page cache off, so that each write arrives at once.
func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (d *device) Read(_ context.Context, _ fs.FileHandle, dest []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	count, err := d.image.ReadAt(dest, offset)
	return fuse.ReadResultData(dest[:count]), fs.ToErrno(err)
}

func (d *device) Write(_ context.Context, _ fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	// Go's timers can be a millisecond late.
	left := syscall.NsecToTimespec(WriteTakes.Nanoseconds())
	for syscall.Nanosleep(&left, &left) == syscall.EINTR {
		continue
	}
	count, err := d.image.WriteAt(data, offset)
	return uint32(count), fs.ToErrno(err)
}

func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

package disk

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// formats says how to make and mount each real file system.
var formats = map[Kind]struct {
	size    uint64 // xfs refuses less than 300 MiB
	mkfs    []string
	options string
}{
	Ext4: {64 << 20, []string{"mkfs.ext4", "-qF", "-b", "4096", "-m", "0", "-O", "has_journal", "-E", "nodiscard,lazy_itable_init=0"}, "loop"},
	// The file system of an earlier boot has the same UUID, and stays mounted in the namespaces of running nodes.
	XFS: {300 << 20, []string{"mkfs.xfs", "-qK"}, "loop,nouuid"},
}

// volume is a Disk with a file system of the kernel. Each boot has a device and mounts of its own.
type volume struct {
	*device
	kind       Kind
	mountPoint string
	free       int
	boots      int
	unmount    func() error // of the present boot
}

func mountVolume(kind Kind, mountPoint string, free int) (Disk, error) {
	v := &volume{kind: kind, mountPoint: mountPoint, free: free}
	err := v.Replace()
	if err != nil {
		return nil, errors.Join(err, v.Unmount())
	}
	return v, nil
}

// Dir implements Disk.
func (v *volume) Dir() string { return filepath.Join(v.mountPoint, fmt.Sprint(v.boots)) }

func (v *volume) deviceDir() string { return v.Dir() + "-device" }

func (v *volume) deviceFile() string { return filepath.Join(v.deviceDir(), "blocks") }

// Replace implements Disk.
func (v *volume) Replace() error {
	err := v.attach(newBlocks())
	if err != nil {
		return err
	}
	mkfs := formats[v.kind].mkfs
	err = execute(mkfs[0], append(mkfs[1:], v.deviceFile())...)
	if err != nil {
		return err
	}
	err = v.mount()
	if err != nil {
		return err
	}
	return v.fill()
}

// Reboot implements Disk. The mount replays the journal.
func (v *volume) Reboot(loss Loss, random *rand.Rand) error {
	v.Fail()
	v.mu.Lock()
	kept := v.blocks.afterPowerCut(loss, random)
	v.mu.Unlock()
	err := v.attach(kept)
	if err != nil {
		return err
	}
	return v.mount()
}

// Unmount implements Disk. The mounts are only detached, because the namespaces of running nodes have copies.
func (v *volume) Unmount() error {
	if v.device == nil {
		return nil
	}
	close(v.over)
	err := v.stopWatching()
	if v.unmount != nil {
		err = errors.Join(err, v.unmount())
	}
	v.device = nil
	v.unmount = nil
	return errors.Join(err, syscall.Unmount(v.deviceDir(), syscall.MNT_DETACH))
}

// attach ends the present boot, and serves the device of the next.
func (v *volume) attach(content *blocks) error {
	err := v.Unmount()
	if err != nil {
		return err
	}
	v.boots++
	err = errors.Join(os.MkdirAll(v.Dir(), 0o700), os.MkdirAll(v.deviceDir(), 0o700))
	if err != nil {
		return err
	}
	d := &device{supply: newSupply(), size: formats[v.kind].size, blocks: content}
	root := new(fs.Inode)
	_, err = fs.Mount(v.deviceDir(), root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, DisableXAttrs: true, Name: "stile-device"},
		OnAdd: func(ctx context.Context) {
			root.AddChild(filepath.Base(v.deviceFile()), root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return fmt.Errorf("mounting a FUSE file system: %w", err)
	}
	v.device = d
	// go-fuse lets children inherit its /dev/fuse. If this process were killed, a node would keep the
	// device alive without a server, and wait for it for ever.
	return unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC)
}

// mount leaves the mount to a shell, which unmounts when its input ends. If this process were killed
// with the last reference to the mount, the kernel would wait for ever for the device that it serves.
func (v *volume) mount() error {
	const script = `mount -t "$0" -o "$1" "$2" "$3" && echo mounted && { read -r _; umount --lazy "$3"; }`
	cmd := exec.Command("sh", "-c", script, string(v.kind), formats[v.kind].options, v.deviceFile(), v.Dir())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl+C must not end it
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	err := errors.Join(inErr, outErr, cmd.Start())
	if err != nil {
		return err
	}
	end := func() error {
		err := errors.Join(in.Close(), cmd.Wait())
		if err != nil {
			return fmt.Errorf("%s at %s: %w: %s", v.kind, v.Dir(), err, &complaints)
		}
		return nil
	}
	_, err = bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return errors.Join(err, end())
	}
	v.unmount = end
	err = v.watchCreations(v.Dir())
	if err != nil {
		return fmt.Errorf("watching %s with fanotify: %w", v.Dir(), err)
	}
	return nil
}

// fill takes the space that the disk must not have free.
func (v *volume) fill() error {
	var space syscall.Statfs_t
	err := syscall.Statfs(v.Dir(), &space)
	if err != nil {
		return err
	}
	surplus := int(space.Bavail)*blockSize - v.free
	filler := filepath.Join(v.Dir(), "filler")
	return errors.Join(execute("fallocate", "--length", fmt.Sprint(surplus), filler), execute("sync", "--file-system", filler))
}

func execute(program string, args ...string) error {
	output, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, output)
	}
	return nil
}

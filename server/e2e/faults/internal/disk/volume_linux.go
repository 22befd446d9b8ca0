package disk

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/stile-lock/stile/tools/loopdisk"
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
	loop       *loopdisk.Device // of the present boot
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

// Replace implements Disk.
func (v *volume) Replace() error {
	err := v.attach(newBlocks())
	if err != nil {
		return err
	}
	mkfs := formats[v.kind].mkfs
	err = execute(mkfs[0], append(mkfs[1:], v.loop.File())...)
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

// Unmount implements Disk.
func (v *volume) Unmount() error {
	if v.device == nil {
		return nil
	}
	close(v.over)
	err := errors.Join(v.stopWatching(), v.loop.Unmount())
	v.device = nil
	return err
}

// attach ends the present boot, and serves the device of the next.
func (v *volume) attach(content *blocks) error {
	err := v.Unmount()
	if err != nil {
		return err
	}
	v.boots++
	deviceDir := v.Dir() + "-device"
	err = errors.Join(os.MkdirAll(v.Dir(), 0o700), os.MkdirAll(deviceDir, 0o700))
	if err != nil {
		return err
	}
	d := &device{supply: newSupply(), blocks: content}
	v.loop, err = loopdisk.Serve(loopdisk.Config{Dir: deviceDir, Blocks: d, Size: formats[v.kind].size})
	if err != nil {
		return err
	}
	v.device = d
	return nil
}

func (v *volume) mount() error {
	err := v.loop.Mount(string(v.kind), formats[v.kind].options, v.Dir())
	if err != nil {
		return err
	}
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

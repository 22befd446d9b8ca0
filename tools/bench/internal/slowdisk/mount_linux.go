package slowdisk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/stile-lock/stile/tools/loopdisk"
)

const size = 2 << 30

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
	err = format(image)
	if err != nil {
		return nil, errors.Join(err, image.Close())
	}
	// FUSE would split a larger write, and each part would be delayed.
	device, err := loopdisk.Serve(loopdisk.Config{Dir: dir + ".device", Blocks: slowBlocks{image}, Size: size, MaxWrite: 1 << 20})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("serving the slow disk: %w", err), image.Close())
	}
	go func() {
		device.Wait()
		_ = image.Close() // nobody needs its content
	}()
	err = device.Mount("ext4", "loop", dir)
	if err != nil {
		return nil, errors.Join(err, device.Unmount())
	}
	return device.Unmount, nil
}

// format makes the file system in the image itself, where no write is delayed.
func format(image *os.File) error {
	err := image.Truncate(size)
	if err != nil {
		return err
	}
	const script = `PATH=$PATH:/usr/sbin:/sbin
mkfs.ext4 -qF -b 4096 -O has_journal -E lazy_itable_init=0,lazy_journal_init=0 "$0"`
	output, err := exec.Command("sh", "-c", script, image.Name()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("formatting the slow disk: %w: %s", err, output)
	}
	return nil
}

// slowBlocks delays the writes to an image.
type slowBlocks struct{ *os.File }

func (b slowBlocks) WriteAt(data []byte, offset int64) (int, error) {
	// Go's timers can be a millisecond late.
	left := syscall.NsecToTimespec(WriteTakes.Nanoseconds())
	for syscall.Nanosleep(&left, &left) == syscall.EINTR {
		continue
	}
	return b.File.WriteAt(data, offset)
}

func (slowBlocks) Sync() error { return nil }

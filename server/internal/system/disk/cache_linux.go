package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// DropCache has the next reads of a file come from the disk. Pages that the kernel has yet to write stay in memory.
func DropCache(f *os.File) error {
	err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	return pathError("fadvise", f.Name(), err)
}

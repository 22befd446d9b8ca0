package disk

import (
	"syscall"
	"testing"
)

// Some bind mounts report a Bsize that is 256 times their Frsize.
func TestSpaceIsNotCountedInTheSizeOfATransfer(t *testing.T) {
	free, size := spaceOf(&syscall.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Bavail: 10, Bfree: 20, Blocks: 30})
	if free != 10*4096 || size != 30*4096 {
		t.Errorf("%d of %d bytes are free, want %d of %d", free, size, 10*4096, 30*4096)
	}
}

func TestSpaceWithoutFrsize(t *testing.T) {
	free, size := spaceOf(&syscall.Statfs_t{Bsize: 4096, Bavail: 10, Bfree: 20, Blocks: 30})
	if free != 10*4096 || size != 30*4096 {
		t.Errorf("%d of %d bytes are free, want %d of %d", free, size, 10*4096, 30*4096)
	}
}

package disk

import (
	"math/rand/v2"
	"sync"
)

// Disk is a mounted file system. Only other processes may use its files: a Go program can
// deadlock on a file system that it serves itself.
type Disk interface {
	// Dir is the directory with the disk's files. It is another one after Reboot or Replace.
	Dir() string
	// FailBefore makes the power fail just before the first change for which the function returns true.
	// The channel is closed then.
	FailBefore(now func(Change) bool) <-chan struct{}
	// Fail makes the power fail now, unless it has failed. From then on every change hangs, because a
	// program on a real machine would not see an error either.
	Fail()
	// Reboot brings the power back. The program that used the disk must have been sent SIGKILL, which
	// can only end it now that its calls return.
	Reboot(loss Loss, random *rand.Rand) error
	// Replace makes the disk an empty one.
	Replace() error
	// Unmount removes the disk. The programs that use it must have ended.
	Unmount() error
}

// Kind is a file system.
type Kind string

// The kinds of file system.
const (
	Model Kind = "model"
	Ext4  Kind = "ext4"
	XFS   Kind = "xfs"
)

// Losses returns what a power cut can lose on this kind of disk.
func (k Kind) Losses() []Loss {
	if k == Model {
		return []Loss{Everything, Data, Names, Some}
	}
	return []Loss{Everything, SomeBlocks}
}

// Tearing returns the loss that keeps arbitrary parts of the writes.
func (k Kind) Tearing() Loss {
	if k == Model {
		return Some
	}
	return SomeBlocks
}

// Mount mounts an empty disk with so many free bytes. It needs the permission to mount, and /dev/fuse.
// Ext4 and XFS also need root, loop devices and mkfs.
func Mount(kind Kind, mountPoint string, size int) (Disk, error) {
	if kind == Model {
		return mountModel(mountPoint, size)
	}
	return mountVolume(kind, mountPoint, size)
}

// Change is an operation that changes a disk.
type Change struct {
	Op   string // create, write, truncate, sync, rename or remove
	Name string // of the file; empty for the changes of a device
}

func (c Change) String() string { return c.Op + " " + c.Name }

// supply is the power of a disk, from a boot to the next power cut.
type supply struct {
	mu sync.Mutex // also guards the disk's content
	// failBefore is asked before each change whether the power fails now.
	failBefore func(Change) bool
	failed     chan struct{} // closed when the power has failed
	over       chan struct{} // closed when the calls that have hung since then may end
}

func newSupply() *supply { return &supply{failed: make(chan struct{}), over: make(chan struct{})} }

// FailBefore implements Disk.
func (s *supply) FailBefore(now func(Change) bool) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failBefore = now
	return s.failed
}

// Fail implements Disk.
func (s *supply) Fail() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasPower() {
		close(s.failed)
	}
}

func (s *supply) hasPower() bool {
	select {
	case <-s.failed:
		return false
	default:
		return true
	}
}

// change makes a change, and reports whether there was power for it.
func (s *supply) change(c Change, apply func()) bool {
	s.mu.Lock()
	if s.hasPower() && s.failBefore != nil && s.failBefore(c) {
		close(s.failed)
	}
	powered := s.hasPower()
	if powered {
		apply()
	}
	s.mu.Unlock()
	if !powered {
		<-s.over
	}
	return powered
}

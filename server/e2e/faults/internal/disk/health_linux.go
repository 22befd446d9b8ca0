package disk

import (
	"sync"
	"syscall"
	"time"
)

// Faulty is a disk that can be slow, full or failing. Only the kind Model is one. Its faults outlast a power cut.
type Faulty interface {
	Disk
	// SlowSyncs makes each sync take so much longer.
	SlowSyncs(by time.Duration)
	// FailSyncs makes each sync fail with EIO.
	FailSyncs()
	// Fill takes the free space except so many bytes, as another program would.
	Fill(except int)
	// Heal ends these faults, also for a sync that has begun.
	Heal()
	// BytesRead is how much programs have read from the disk's files.
	BytesRead() int
	// BytesUsed is the size of the disk's files.
	BytesUsed() int
}

// health has the faults of a disk.
type health struct {
	mu     sync.Mutex
	slowBy time.Duration
	fails  bool
	filler int           // the bytes of another program
	healed chan struct{} // closed and replaced by Heal
	read   int
}

func newHealth() *health { return &health{healed: make(chan struct{})} }

// SlowSyncs implements Faulty.
func (h *health) SlowSyncs(by time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.slowBy = by
}

// FailSyncs implements Faulty.
func (h *health) FailSyncs() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fails = true
}

// Heal implements Faulty.
func (h *health) Heal() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.slowBy = 0
	h.fails = false
	h.filler = 0
	close(h.healed)
	h.healed = make(chan struct{})
}

// BytesRead implements Faulty.
func (h *health) BytesRead() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.read
}

func (h *health) countRead(bytes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.read += bytes
}

// syncTakes is the duration of a sync. With instant syncs a power cut would rarely find unsynced data.
const syncTakes = time.Millisecond

// awaitSync takes the time of a sync, and returns its error.
func (h *health) awaitSync() syscall.Errno {
	h.mu.Lock()
	takes := time.After(syncTakes + h.slowBy)
	healed := h.healed
	fails := h.fails
	h.mu.Unlock()
	if fails {
		return syscall.EIO
	}
	select {
	case <-takes:
	case <-healed:
	}
	return 0
}

// free returns the free bytes of a disk. The caller holds the lock of its content.
func (b *boot) free() int {
	b.health.mu.Lock()
	defer b.health.mu.Unlock()
	return max(0, b.size-b.cache.root.size()-b.health.filler)
}

// hasSpace reports whether a file can grow to a length.
func (b *boot) hasSpace(f *file, length int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return length-len(f.data) <= b.free()
}

// BytesUsed implements Faulty.
func (b *boot) BytesUsed() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cache.root.size()
}

// Fill implements Faulty.
func (b *boot) Fill(except int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	taken := max(0, b.free()-except)
	b.health.mu.Lock()
	defer b.health.mu.Unlock()
	b.health.filler += taken
}

// Package fencing makes the fencing tokens of grants. Tokens only rise, and no node gives one
// twice.
//
//	token = 0 | epoch 31 bits | node 4 bits | sequence 28 bits
//
// A node takes an epoch when it becomes active, and stores it before it gives the first token
// of that epoch. Clients don't know this layout: SPEC.md only promises that the greater of two
// tokens is that of the later grant.
//
//   - token.go: the layout, and the allocator that every grant uses
//   - nextepoch.go: how the next epoch follows from the highest known one and the clock
//   - store.go: the file with the highest one
//   - overwrite.go: storing that file on a full volume
//   - epochfile.go: the format of that file
//   - dirlock.go: keeping a second process out of the state directory
//   - tablemark.go: the mark that a rollback needs
package fencing

import "sync/atomic"

const (
	nodeBits = 4
	seqBits  = 28

	maxSeq   = 1<<seqBits - 1
	maxEpoch = 1<<31 - 1

	// MaxNodes is how many node ids there are.
	MaxNodes = 1 << nodeBits

	// aheadAt is the sequence at which the next epoch should be taken: 7/8 of all.
	aheadAt = maxSeq / 8 * 7
)

// Token returns the token of its parts.
func Token(epoch uint32, node uint8, seq uint32) uint64 {
	return uint64(epoch)<<(nodeBits+seqBits) | uint64(node)<<seqBits | uint64(seq)
}

// Epoch returns the epoch of a token.
func Epoch(token uint64) uint32 { return uint32(token >> (nodeBits + seqBits)) }

// Allocator gives tokens. It is safe for concurrent use and takes no lock.
//
// Its only state is the last token, in one atomic number: so the epoch can't change between a
// check and an increment.
type Allocator struct {
	last  atomic.Uint64
	ahead atomic.Uint64 // the start of the next epoch, for when the sequence is used up; 0: none
	want  chan struct{}
}

// NewAllocator returns an allocator whose first token is the one after (epoch, node, start).
// The epoch must have been stored.
func NewAllocator(epoch uint32, node uint8, start uint32) *Allocator {
	a := &Allocator{want: make(chan struct{}, 1)}
	a.last.Store(Token(epoch, node, start))
	if start >= aheadAt {
		a.wake()
	}
	return a
}

// Next returns a token greater than all before it. It returns false if the sequence is used up
// and no further epoch was reserved.
func (a *Allocator) Next() (uint64, bool) {
	for {
		last := a.last.Load()
		next := last + 1
		if seq := last & maxSeq; seq >= aheadAt {
			if seq == maxSeq {
				ahead := a.ahead.Load()
				if ahead <= last {
					a.wake()
					return 0, false
				}
				next = ahead + 1
			} else if seq&0xFFFF == aheadAt&0xFFFF && a.ahead.Load() <= last {
				a.wake()
			}
		}
		if a.last.CompareAndSwap(last, next) {
			return next, true
		}
	}
}

// Epoch is the epoch of the last token.
func (a *Allocator) Epoch() uint32 { return Epoch(a.last.Load()) }

// Left is how many tokens the epoch has left.
func (a *Allocator) Left() uint64 { return maxSeq - a.last.Load()&maxSeq }

// UsedUp reports whether Next has no token until Reserve is called.
func (a *Allocator) UsedUp() bool {
	last := a.last.Load()
	return last&maxSeq == maxSeq && a.ahead.Load() <= last
}

// Want delivers when a further epoch should be taken: at 7/8 of the sequence, and then again
// and again until Reserve is called.
func (a *Allocator) Want() <-chan struct{} { return a.want }

func (a *Allocator) wake() {
	select {
	case a.want <- struct{}{}:
	default:
	}
}

// Reserve sets the epoch to continue with when the sequence is used up. It must be above the
// current one, and must have been stored.
func (a *Allocator) Reserve(epoch uint32, node uint8, start uint32) {
	if Token(epoch, node, start) <= a.last.Load() {
		panic("fencing: Reserve with an epoch that is not above the current one")
	}
	a.ahead.Store(Token(epoch, node, start))
}

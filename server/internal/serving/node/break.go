package node

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

var (
	// ErrNotHeld: the key is not held.
	ErrNotHeld = errors.New("node: the key is not held")
	// ErrOtherToken: the key is held under another token.
	ErrOtherToken = errors.New("node: the key is held under another token")
	// ErrNotActive: another node is active.
	ErrNotActive = errors.New("node: another node is active")
	// ErrNoActive: the node can't change its lock table at the moment.
	ErrNoActive = errors.New("node: the lock table can't be changed at the moment")
	// ErrUncertain: the lock was broken, but the standbys have not confirmed that. If this
	// node fails now, the old holder may have the lock again.
	ErrUncertain = errors.New("node: the lock was broken, but the standbys have not confirmed that")
)

// Broken is the result of Break.
type Broken struct {
	Holder Client
	Token  uint64 // of the holder; with ErrOtherToken: of the first one
	Next   uint64 // of the next holder; 0: nobody was granted the key
	Active string // with ErrNotActive: the address of the active node, if it is known

	EndsIn time.Duration // after a soft break: what is left of the lease
}

// Break ends the grant with the token, as if its lease had ended. In sync mode it returns when
// the standbys have that, or with ErrUncertain when ctx ends first or the node loses its role. by names
// who has asked for it.
func (n *Node) Break(ctx context.Context, key []byte, token uint64, by string) (b Broken, err error) {
	return n.breakLock(ctx, key, token, by, false)
}

// BreakSoftly is Break, but only refuses the holder's renewals. The key passes on when the holder releases it, or when
// its lease ends.
func (n *Node) BreakSoftly(ctx context.Context, key []byte, token uint64, by string) (b Broken, err error) {
	return n.breakLock(ctx, key, token, by, true)
}

func (n *Node) breakLock(ctx context.Context, key []byte, token uint64, by string, soft bool) (Broken, error) {
	n.waitForLoop()
	now, sh := n.now(), n.shardOfKey(key)
	var t toFlush
	sh.lock(&t)
	b, err := sh.breakLock(now, key, token, by, soft)
	sh.out.Deliver()
	log, pos := sh.out.Log, sh.out.Pos
	sh.unlock()
	t.flush()
	if err != nil || !n.durability.AnswersWait() {
		return b, err
	}
	if !n.awaitCommit(ctx, pos) {
		return b, ErrUncertain
	}
	// A node that is no longer active counts everything as committed.
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.out.Log != log {
		return b, ErrUncertain
	}
	return b, nil
}

// breakLock changes the table. Called with the lock held.
func (sh *shard) breakLock(now locktable.Time, key []byte, token uint64, by string, soft bool) (b Broken, err error) {
	holders := sh.table.Holders(key, math.MaxInt)
	end := sh.admit.Break
	if soft {
		end = sh.admit.SoftBreak
	}
	var served bool
	b.Token, b.Next, served = end(now, key, token, by)
	if !served {
		_, b.Active = sh.serving()
	}
	switch {
	case sh.admit.Mode == contract.Redirect:
		return b, ErrNotActive
	case !served:
		return b, ErrNoActive
	case b.Token == 0:
		return b, ErrNotHeld
	case b.Token != token:
		return b, ErrOtherToken
	}
	for _, h := range holders {
		if h.Token == token {
			b.Holder = sh.n.client(h.Session, h.Owner)
			if soft && !h.Record {
				b.EndsIn = max(0, time.Duration(h.Until-now))
			}
		}
	}
	return b, nil
}

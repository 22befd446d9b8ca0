package clusterloop

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// TakeEpoch writes in a goroutine, so that a slow disk does not delay heartbeats.
func (env environment) TakeEpoch(op uint64, above uint32, onlyFromClock bool) {
	l := env.loop
	go func() {
		e, start, err := l.takeEpoch(above, onlyFromClock)
		l.post(func(now time.Duration) { l.member.TookEpoch(now, op, e, start, err) })
	}()
}

// takeEpoch returns an epoch only after it is on the disk: a node that restarts must never use its tokens again.
func (l *Loop) takeEpoch(above uint32, onlyFromClock bool) (e replication.Epoch, start uint32, err error) {
	choice, err := l.chooseEpoch(above)
	if onlyFromClock && !choice.FromClock {
		return replication.Epoch{}, 0, nil
	}
	e = replication.Epoch{N: choice.Epoch, Node: l.self.ID}
	if err != nil {
		return e, choice.Start, err
	}
	if choice.Warning != "" {
		l.cfg.Log.Warn("clock and epochs disagree", slog.String("detail", choice.Warning))
	}
	return e, choice.Start, l.cfg.Store.Put(context.Background(), fencing.Pair(e))
}

func (env environment) UseTokens(e replication.Epoch, start uint32, ahead bool) {
	l := env.loop
	if ahead {
		l.tokens.allocator.Load().Reserve(e.N, e.Node, start)
		return
	}
	a := fencing.NewAllocator(e.N, e.Node, start)
	l.tokens.use(a, func() {
		l.post(func(now time.Duration) {
			if l.tokens.allocator.Load() == a {
				l.member.WantEpoch(now)
			}
		})
	})
}

// tokens has the tokens of this node's latest term.
type tokens struct {
	allocator atomic.Pointer[fencing.Allocator] // nil: the node was never active
	watching  chan struct{}                     // closing it ends the goroutine that watches the allocator
}

// use replaces the allocator. runsLow is called whenever most tokens of an epoch are used. Only the loop calls use.
func (t *tokens) use(a *fencing.Allocator, runsLow func()) {
	t.allocator.Store(a)
	t.endWatch()
	watching := make(chan struct{})
	t.watching = watching
	go func() {
		for {
			select {
			case <-watching:
				return
			case <-a.Want():
				runsLow()
			}
		}
	}()
}

func (t *tokens) endWatch() {
	if t.watching != nil {
		close(t.watching)
		t.watching = nil
	}
}

// NextToken is node.Config.Tokens.
func (l *Loop) NextToken() (token uint64, ok bool) {
	a := l.tokens.allocator.Load()
	if a == nil {
		return 0, false
	}
	return a.Next()
}

// Epoch is the epoch of the tokens that this node grants, 0 if it was never active.
func (l *Loop) Epoch() uint32 {
	a := l.tokens.allocator.Load()
	if a == nil {
		return 0
	}
	return a.Epoch()
}

// TokensUsedUp reports whether no token is left for a grant, as the next epoch can't be stored.
func (l *Loop) TokensUsedUp() bool {
	a := l.tokens.allocator.Load()
	return a != nil && a.UsedUp()
}

package connlimit

import (
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func (w *world) wantEvicted(when string, want ...*Conn) {
	w.t.Helper()
	var got, wanted []locktable.Session
	for session, found := w.limits.Evict(w.now); found && len(got) <= len(want); session, found = w.limits.Evict(w.now) {
		got = append(got, session)
	}
	for _, c := range want {
		if c.Evicted() {
			wanted = append(wanted, c.session)
		}
	}
	if !slices.Equal(got, wanted) || len(wanted) != len(want) || slices.Contains(got, 0) {
		w.t.Errorf("%s: the sessions %v are evicted, want %d: %v", when, got, len(want), wanted)
	}
}

func TestWhoIsEvicted(t *testing.T) {
	w := newWorld(t)
	w.fill()
	new(Conn).Open(w.limits, w.now, 100, host(1)) // it may be another node
	older := w.open(1, w.calm)
	w.pass(time.Millisecond)
	younger, lingers := w.open(1, w.calm), w.open(1, w.calm)
	w.wantEvicted("all are new")
	lingers.MarkLingering()
	w.wantEvicted("one has all its answers", lingers)
	w.pass(AfterOpening - time.Millisecond)
	older.SetAccount(w.now, w.busy)
	w.wantEvicted("one has had its time", older)
	older.SetAccount(w.now, w.calm)
	w.pass(time.Hour)
	w.wantEvicted("all have had their time", younger)
}

func TestAFloodReplacesItsOwnConnections(t *testing.T) {
	w := newWorld(t)
	w.fill()
	w.open(1, w.calm)
	w.open(2, nil)
	var ofAccount, ofAddress []*Conn
	for i := range byte(fairShare + 2) {
		ofAccount = append(ofAccount, w.open(1+i, w.busy))
	}
	w.wantEvicted("an account floods", ofAccount[:2]...)
	for range fairShare + 1 {
		ofAddress = append(ofAddress, w.open(1, nil))
	}
	w.wantEvicted("an address floods", ofAddress[0])
}

package locktable

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func TestLateRequestsOfItsHolderLeaveARecordAlone(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named(tieOf(1)), Value: "running"})
	lease, held := x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, time.Hour, "done")
	if !held || lease != time.Hour {
		t.Fatalf("the finish got %v, held: %v", lease, held)
	}
	wantEqual(t, "a keep succeeds", x.keepAs(nil, 1), false)
	x.Cancel(x.at(), keyK, named(tieOf(1)))
	x.Exit(x.at(), Tie([]byte(tieOf(1))), 0, always)
	x.wantLeft(time.Hour)
	wantEqual(t, "the value", x.holder().Value, "done")
	wantEqual(t, "a release succeeds", x.Release(x.at(), keyK, 1), true)
	x.wantEnded("1 finished")
}

func TestAnotherFinishReplacesValueAndLease(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Finish(x.at(), Keeper{Session: 1}, keyK, 1, time.Hour, "first")
	x.Finish(x.at(), Keeper{Session: 2}, keyK, 1, time.Minute, "second")
	x.wantLeft(time.Minute)
	wantEqual(t, "the value", x.holder().Value, "second")
	wantEqual(t, "the session", x.holder().Session, 2)
	wantEqual(t, "the holds that are counted", x.Stats().Hold.Count(), 1)
	x.wantEnded("1 finished")
}

func TestOnlyAHolderCanFinish(t *testing.T) {
	x := newTable(t)
	wantRefused := func(what string, token uint64) {
		t.Helper()
		_, held := x.Finish(x.at(), Keeper{Session: 1}, keyK, token, time.Hour, "done")
		wantEqual(t, what+" is finished", held, false)
	}
	wantRefused("a free key", 1)
	x.take(Acquire{Session: 1})
	wantRefused("another token", 2)
	x.late(30 * sec)
	wantRefused("a lease that has run out", 1)
}

func TestARecordHasTheMaxLeaseOfItsAccountAndNoMaxHold(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	x.Finish(x.at(), Keeper{MaxLease: 12 * time.Minute, MaxHold: time.Minute}, keyK, 1, time.Hour, "done")
	x.wantLeft(13 * time.Minute)
}

func TestTheMaximumOfARecord(t *testing.T) {
	const day = 24 * time.Hour
	for name, test := range map[string]struct {
		isLong              bool
		ofNode, ofAccount   time.Duration
		ofRecord, ofChecker time.Duration
	}{
		"before long records":              {false, day, 0, 26 * time.Hour, day},
		"by default":                       {true, day, 0, 403 * day, MaxRecord},
		"with the max-lease of an account": {true, day, 12 * day, 13 * day, MaxRecord}, // package admit limits the acquire
		"with a max-lease of years":        {true, 1200 * day, 0, 1300 * day, 1200 * day},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := roomy()
			cfg.MaxLease = test.ofNode
			cfg.HasLongRecords = func() bool { return test.isLong }
			s := New(cfg)
			acquire := func(key string, share uint16) Effect {
				s.Acquire(0, &Acquire{Session: 1, Key: []byte(key), Share: share, Lease: protocol.MaxSeconds}, Refusals{})
				return s.Effects()[0]
			}
			wantEqual(t, "the lease of the check", acquire("k#max", protocol.AnyShare).Lease, test.ofChecker)
			wantEqual(t, "the lease of the check for a share", acquire("k#hold", protocol.AnyShare).Lease, test.ofNode)
			wantEqual(t, "the lease of a lock", acquire("lock#max", 0).Lease, test.ofNode)
			token := acquire("k", 0).Token
			kept, _ := s.Keep(0, Keeper{Session: 1}, keyK, token, protocol.MaxSeconds)
			wantEqual(t, "the lease of a keep", kept, test.ofNode)
			_, _ = s.Keep(0, Keeper{Session: 1}, keyK, token, time.Minute)
			recorded, _ := s.Finish(0, Keeper{Session: 1, MaxLease: test.ofAccount}, keyK, token, protocol.MaxSeconds, "done")
			wantEqual(t, "the lease of the record", recorded, test.ofRecord)
		})
	}
}

package sim

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

const aDay = 24 * time.Hour // the max-lease of the nodes

var modes = map[string]func(*plan){"async": func(*plan) {}, "sync": inSync, "quorum": majority}

// longestPeriod asks for the maximum as `once` does.
func (w *world) longestPeriod() time.Duration {
	granted := w.persist(request{op: protocol.OpAcquire, key: "job#max", share: protocol.AnyShare, lease: protocol.MaxSeconds})
	w.persist(request{op: protocol.OpRelease, key: "job#max", token: granted.token})
	return granted.lease.Round(time.Hour)
}

// record runs a job, and returns the lease of its record.
func (w *world) record(key string, period time.Duration) time.Duration {
	token := w.try(key)
	return w.persist(request{op: protocol.OpFinish, key: key, token: token, lease: period, value: recordOf(token)}).lease.Round(time.Hour)
}

func (w *world) wantDuration(what string, got, want time.Duration) {
	w.t.Helper()
	if got != want {
		w.t.Errorf("%s is %v, want %v", what, got, want)
	}
}

func TestARecordOfAYearOutlastsAFailoverAndARestart(t *testing.T) {
	for name, mode := range modes {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, mode)
			wantKept := func(when string) {
				t.Helper()
				left := w.persist(request{op: protocol.OpWho, key: "job", wait: protocol.NoQueue}).lease
				w.wantDuration("the record "+when, left.Round(time.Hour), locktable.MaxRecord)
				w.wantDuration("the longest period "+when, w.longestPeriod(), locktable.MaxRecord)
			}
			w.run(time.Second)
			w.record("job", locktable.MaxRecord)
			w.run(time.Second)
			wantKept("at first")
			active := w.serving()
			active.kill()
			wantKept("after a failover")
			if name == "async" {
				return // it stores no table
			}
			active.start()
			w.run(5 * time.Second)
			w.allDown((*node).powerOff)
			w.startAll()
			wantKept("after a restart")
		})
	}
}

func TestMaxLeaseLimitsRecordsUntilTheLastNodeIsUpgraded(t *testing.T) {
	for name, mode := range modes {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 3, mode)
			old := w.nodes[2]
			old.old = true
			w.startAll()
			w.run(5 * time.Second)
			w.wantDuration("the longest period beside an old node", w.longestPeriod(), aDay)
			w.wantDuration("a record beside an old node", w.record("before", week), aDay+aDay/12)
			old.kill()
			old.old = false
			old.start()
			w.run(5 * time.Second)
			w.wantDuration("the longest period after the upgrade", w.longestPeriod(), locktable.MaxRecord)
			w.wantDuration("a record after the upgrade", w.record("after", week), week)
		})
	}
}

package client

import (
	"testing"
	"time"
)

func TestOnceSaysBusyOnlyOfALivingHolder(t *testing.T) {
	lives := []AcquireOption{Lease(30 * time.Second), Renewed()}
	dead := []AcquireOption{Lease(30 * time.Second)}
	for name, test := range map[string]struct {
		holder, opts []AcquireOption
		period       time.Duration
		noRecords    bool
		runs         bool
		after        time.Duration
	}{
		"dead":                {holder: dead, period: time.Hour, runs: true, after: 30 * time.Second},
		"alive":               {holder: lives, period: time.Hour, after: 11 * time.Second},
		"with a short lease":  {holder: []AcquireOption{Lease(3 * time.Second), Renewed()}, period: time.Hour, after: 5 * time.Second},
		"with a long lease":   {holder: []AcquireOption{Lease(10 * time.Minute)}, period: time.Hour, after: time.Minute},
		"in a short period":   {holder: dead, period: 25 * time.Second, after: 12500 * time.Millisecond},
		"in a shorter period": {holder: dead, period: 4 * time.Second, after: 2 * time.Second},
		"an explicit wait":    {holder: dead, opts: []AcquireOption{Wait(5 * time.Second)}, period: time.Hour, after: 5 * time.Second},
		"a share":             {holder: dead, opts: []AcquireOption{Share(2)}, period: time.Hour, after: 5 * time.Second},
		"no records":          {holder: dead, noRecords: true, period: time.Hour, after: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				profiles := values
				if test.noRecords {
					profiles = func(*server) {}
				}
				w.nodeServer("n0:5625", newNode(), profiles)
				w.must(w.client("n0:5625"), "job", test.holder...)
				var log warnings
				result, err := w.client("n0:5625", log.option()).RunOnce(bg, "job", Every(test.period), nothing, test.opts...)
				check(t, err)
				took := time.Since(w.start)
				if result.Ran != test.runs || result.Busy == test.runs || took > test.after || took < test.after-time.Second {
					t.Errorf("got %+v after %v", result, took)
				}
				log.want(t, 0, "WARN")
			})
		})
	}
}

func TestOneWaiterTakesOverFromADeadHolder(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode(), values)
		w.must(w.client("n0:5625"), "nightly", Lease(30*time.Second))
		ran := w.crons(5, time.Hour, func() error { time.Sleep(time.Second); return nil })
		if ran != 1 {
			t.Errorf("%d machines ran the job", ran)
		}
		w.wantMs("the end of all calls", 31_000)
	})
}

func TestAFailoverIsNoSignOfLife(t *testing.T) {
	virtual(t, func(*world) {
		life := signOfLife{giveUpAt: time.Now().Add(time.Minute)}
		life.note(&Holder{Token: 7, Left: 20 * time.Second}, time.Now())
		time.Sleep(5 * time.Second)
		life.note(&Holder{Token: 7, Left: 19 * time.Second}, time.Now())
		_, waits := life.nextWait()
		if !waits {
			t.Error("a lease that has grown by 4 s counts as renewed")
		}
	})
}

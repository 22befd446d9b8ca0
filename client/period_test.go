package client

import (
	"strings"
	"testing"
	"time"
)

func TestClockPeriods(t *testing.T) {
	for _, v := range vectors[struct {
		Now, Until time.Time
		Zone       string
		Minutes    int
	}](t, "../protocol/testdata/vectors/clock-periods.json") {
		zone, err := time.LoadLocation(v.Zone)
		check(t, err)
		got := Minutes(v.Minutes, zone).End(v.Now)
		if !got.Equal(v.Until) || v.Minutes == 60 && !Hour(zone).End(v.Now).Equal(got) {
			t.Errorf("%+v: %v", v, got)
		}
	}
}

func TestMinutesMustDivideAnHour(t *testing.T) {
	virtual(t, func(w *world) {
		w.nodeServer("n0:5625", newNode(), values)
		c := w.client("n0:5625")
		for _, n := range []int{0, -15, 7, 120} {
			_, err := c.RunOnce(bg, "k", Minutes(n, nil), nothing)
			wantErr(t, err, ErrInvalid, DidNotHappen)
			if !strings.Contains(err.Error(), "divide 60") || !strings.Contains(err.Error(), "such as Hour") {
				t.Error(err)
			}
		}
	})
}

// The starts jitter, and the servers' longest lease is just the period.
func TestAlignedPeriodSkipsNoSlot(t *testing.T) {
	for _, minutes := range []int{1, 15, 60} {
		virtual(t, func(w *world) {
			length := time.Duration(minutes) * time.Minute
			d := newNode()
			d.longest = length
			w.nodeServer("n0:5625", d, values)
			c := w.client("n0:5625")
			for slot, late := range []time.Duration{7 * time.Second, 0, 40 * time.Second, -4 * time.Second, 0} {
				time.Sleep(time.Until(w.start.Add(time.Duration(slot)*length + late)))
				first, err := c.RunOnce(bg, "k", Minutes(minutes, time.UTC), nothing)
				check(w.t, err)
				second, err := c.RunOnce(bg, "k", Minutes(minutes, time.UTC), nothing)
				check(w.t, err)
				if !first.Ran || !second.Skipped {
					t.Errorf("slot %d of %v: %+v, then %+v", slot, length, first, second)
				}
			}
		})
	}
}

package client

import (
	"testing"
	"time"
)

// The cases of SPEC.md 13.25 are in examples/behaviours.
func TestRunIfFreeWaitsOnlyIfToldTo(t *testing.T) {
	virtual(t, func(w *world) {
		s := w.nodeServer("n0:5625", newNode())
		c := w.client("n0:5625")
		w.must(c, "k", Lease(10*time.Second))
		for _, try := range []struct {
			opts []AcquireOption
			ran  bool
			ms   int64
		}{{nil, false, 0}, {[]AcquireOption{Wait(time.Second)}, false, 1000}, {[]AcquireOption{Wait(0)}, true, 10_000}} {
			ran, err := c.RunIfFree(bg, "k", noWork, try.opts...)
			if ran != try.ran || err != nil {
				t.Errorf("%v: %v, %v", try.opts, ran, err)
			}
			w.wantMs("it returned", try.ms)
		}
		s.script(refusing)
		ran, err := c.RunIfFree(bg, "k", noWork)
		if ran || !timedOutUnserved(err) {
			t.Errorf("without an active node: %v, %v", ran, err)
		}
	})
}

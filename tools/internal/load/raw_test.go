package load_test

import (
	"cmp"
	"errors"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/tools/internal/fake"
	"github.com/stile-lock/stile/tools/internal/load"
)

// against runs a plan against a fake server, in the bubble's time.
func against(t *testing.T, s *fake.Server, p load.Plan, nonces bool) (*load.Result, error) {
	t.Helper()
	load.Virtual(t, s.Dial)
	defer s.Wait()
	p.Connections, p.Depth = cmp.Or(p.Connections, 1), cmp.Or(p.Depth, 1)
	return load.Raw{Wire: load.Stile{Nonces: nonces}}.Run(t.Context(), p)
}

// TestWrongAnswers has servers that are wrong in the middle of the run, each in
// a way of its own.
func TestWrongAnswers(t *testing.T) {
	for _, c := range fake.Wrongs {
		t.Run(c.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := load.Plan{Keys: 1000, Duration: 5 * time.Second}
				if c.OneKey {
					p = load.Plan{Connections: 4, Depth: 2, HotKeys: 1, Contended: 1, Hold: 10 * time.Millisecond, Duration: 5 * time.Second}
				}
				if c.Nonces {
					p.Cancel = 0.5
				}
				s := c.Server()
				s.Service = time.Millisecond
				_, err := against(t, s, p, c.Nonces)
				if !errors.Is(err, load.ErrWrong) || !strings.Contains(err.Error(), c.Says) {
					t.Errorf("the error is %v, want one that wraps ErrWrong and says %q", err, c.Says)
				}
			})
		})
	}
}

// TestRefused is about answers that end the run although the server is not
// wrong.
func TestRefused(t *testing.T) {
	for answer, says := range map[string]string{
		"M A %s 10.0.0.7:5625": "10.0.0.7:5625",
		"E A %s queue-full":    "queue-full",
		"E A %s no-active":     "no-active",
		"E A %s forbidden":     "no right",
		"E A %s over-quota":    "as much as it may",
		"E ? ? limit":          "limit",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &fake.Server{Service: time.Millisecond, Spoil: func(n int, _, right string) string {
				if f := strings.Fields(right); n > 50 && f[0] == "A" {
					return strings.ReplaceAll(answer, "%s", f[1])
				}
				return right
			}}
			_, err := against(t, s, load.Plan{Duration: 5 * time.Second}, false)
			if !errors.Is(err, load.ErrRefused) || errors.Is(err, load.ErrWrong) || !strings.Contains(err.Error(), says) {
				t.Errorf("the error is %v, want one that wraps ErrRefused only and says %q", err, says)
			}
		})
	}
}

// TestShorterLease has a server whose longest lease is shorter than the one asked
// for. It may give the key to another when that has ended.
func TestShorterLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fake.Server{Service: time.Millisecond, Steal: true, Spoil: func(_ int, _, answer string) string {
			if rest, ok := strings.CutSuffix(answer, " 30"); ok {
				return rest + " 0"
			}
			return answer
		}}
		p := load.Plan{Connections: 4, HotKeys: 1, Contended: 1, Duration: time.Second, Hold: 5 * time.Millisecond}
		if r, err := against(t, s, p, false); err != nil || r.Lost == 0 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestRightAnswers(t *testing.T) {
	for _, c := range []struct {
		name   string
		plan   load.Plan
		nonces bool
	}{
		{name: "pipelined", plan: load.Plan{Connections: 3, Depth: 16, Keys: 1000}},
		{name: "with nonces", plan: load.Plan{Connections: 3, Depth: 16, Keys: 1000}, nonces: true},
		{name: "one key", plan: load.Plan{Connections: 3, Depth: 8, HotKeys: 1, Contended: 1}},
		{name: "held", plan: load.Plan{Connections: 3, Depth: 8, Keys: 100, Hold: 3 * time.Millisecond}},
		{name: "waits given up", plan: load.Plan{Connections: 3, Depth: 8, Keys: 1000, Contended: 0.5, HotKeys: 2, Cancel: 0.5, Hold: 5 * time.Millisecond}},
		{name: "waits cancelled", plan: load.Plan{Connections: 3, Depth: 8, Keys: 1000, Contended: 0.5, HotKeys: 2, Cancel: 0.5, Hold: 5 * time.Millisecond}, nonces: true},
		{name: "open loop", plan: load.Plan{Connections: 3, Depth: 8, Keys: 1000, Rate: 200}},
		{name: "open loop, contended, cancelled", plan: load.Plan{Connections: 3, Depth: 8, HotKeys: 3, Contended: 1, Rate: 200, Cancel: 0.5, Hold: 5 * time.Millisecond}, nonces: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.plan.Duration, c.plan.Warmup = time.Second, 300*time.Millisecond
				r, err := against(t, &fake.Server{Service: time.Millisecond}, c.plan, c.nonces)
				if err != nil {
					t.Fatal(err)
				}
				if r.Pairs < 100 || r.Acquire.Count < 100 {
					t.Errorf("%d pairs, %d acquires", r.Pairs, r.Acquire.Count)
				}
				if (r.Cancelled > 0) != (c.plan.Cancel > 0) {
					t.Errorf("%d waits were given up", r.Cancelled)
				}
				if c.plan.Rate > 0 && c.plan.Cancel == 0 && math.Abs(float64(r.Acquire.Count)-c.plan.Rate) > 5 {
					t.Errorf("%d acquires, %g were due", r.Acquire.Count, c.plan.Rate)
				}
			})
		})
	}
}

// TestStall is about a server that does nothing for one of four seconds. In the
// open loop a quarter of the requests were due then, and have waited for half
// a second on average, whether there was room to send them or not. The closed
// loop sees one slow request.
func TestStall(t *testing.T) {
	run := func(p load.Plan) (r *load.Result, err error) {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			s := &fake.Server{Service: 100 * time.Microsecond, Stall: func() {
				if since := time.Since(begin); since > time.Second && since < 2*time.Second {
					time.Sleep(2*time.Second - since)
				}
			}}
			p.Duration, p.Keys = 4*time.Second, 10_000
			r, err = against(t, s, p, false)
		})
		if err != nil {
			t.Fatal(err)
		}
		return r, err
	}
	near := func(what string, got, want float64) {
		if math.Abs(got-want) > 0.06*want {
			t.Errorf("%s is %.0f, want about %.0f", what, got, want)
		}
	}
	for _, depth := range []int{1, 500} {
		r, _ := run(load.Plan{Rate: 200, Depth: depth})
		near("requests", float64(r.Acquire.Count), 800)
		near("mean", r.Acquire.Mean, 125_000)
		near("p90", r.Acquire.P90, 600_000)
		near("p99", r.Acquire.P99, 960_000)
		near("max", r.Acquire.Max, 1_000_000)
		if r.Acquire.P50 > 1000 {
			t.Errorf("p50 is %v µs", r.Acquire.P50)
		}
	}
	r, _ := run(load.Plan{Depth: 1})
	if r.Acquire.P99 > 1000 || r.Release.P99 > 1000 || max(r.Acquire.Max, r.Release.Max) < 900_000 {
		t.Errorf("closed loop: %+v, %+v", r.Acquire, r.Release)
	}
}

// TestOverdue is about a server that never comes back.
func TestOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		s := &fake.Server{Stall: func() {
			if since := time.Since(begin); since > time.Second {
				time.Sleep(4500*time.Millisecond - since)
			}
		}}
		r, err := against(t, s, load.Plan{Rate: 100, Depth: 1, Duration: 4 * time.Second, Keys: 1000}, false)
		if err != nil {
			t.Fatal(err)
		}
		if r.Overdue < 290 || r.Overdue > 300 || r.Acquire.Count < 398 || r.Acquire.P90 < 2_000_000 {
			t.Errorf("%d overdue, %+v", r.Overdue, r.Acquire)
		}
	})
}

func TestPercentiles(t *testing.T) {
	d := load.NewHistogram()
	for i := range 100_000 {
		d.Add(time.Duration(i+1) * time.Microsecond)
	}
	l := d.Latency()
	for _, p := range []struct {
		name      string
		got, want float64
	}{
		{"mean", l.Mean, 50_000}, {"p50", l.P50, 50_000}, {"p90", l.P90, 90_000},
		{"p99", l.P99, 99_000}, {"p99.9", l.P999, 99_900}, {"p99.99", l.P9999, 99_990}, {"max", l.Max, 100_000},
	} {
		if math.Abs(p.got-p.want) > 0.001*p.want+0.001 {
			t.Errorf("%s is %v, want %v", p.name, p.got, p.want)
		}
	}
	if l.Count != 100_000 {
		t.Errorf("count %d", l.Count)
	}
}

func TestHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := load.Plan{Connections: 5, Contended: 1, HotKeys: 1, Hold: 3 * time.Millisecond, Duration: time.Second}
		r, err := against(t, &fake.Server{Service: time.Millisecond}, p, true)
		if err != nil || r.HandOver.Count < 200 || math.Abs(r.HandOver.P50-1000) > 1 {
			t.Errorf("%+v, %v: want the millisecond that a release takes", r, err)
		}
	})
}

func TestPlanErrors(t *testing.T) {
	for says, p := range map[string]load.Plan{
		"--connections is -1": {Connections: -1},
		"--depth is 5000":     {Depth: 5000},
		"--keys is 99":        {Connections: 100, Keys: 99},
		"--hold is 30s":       {Hold: 30 * time.Second},
		"--contended is 2":    {Contended: 2},
		"--hot-keys is -1":    {HotKeys: -1},
		"--cancel is -0.1":    {Cancel: -0.1},
		"--rate is NaN":       {Rate: math.NaN()},
		"--lease is 30ns":     {Lease: 30},
	} {
		p.Duration = time.Second
		if _, err := against(t, &fake.Server{}, p, false); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("the error is %v, want one that says %q", err, says)
		}
	}
}

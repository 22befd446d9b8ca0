package job

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// Whatever lease and grace: SIGTERM first, the guard's later, SIGKILL after
// both, and all before the lease ends.
func TestScheduleOrder(t *testing.T) {
	expires := epoch
	for _, lease := range []time.Duration{10 * time.Millisecond, time.Second, 30 * time.Second, time.Hour} {
		for _, grace := range []time.Duration{DefaultGrace(lease), MaxGrace(lease), lease / 10} {
			s := schedule{grace: grace}
			s.follow(expires)
			guard := s.forGuard()
			if !s.termAt.Before(guard.termAt) || !guard.termAt.Before(s.killAt) || !s.killAt.Before(expires) {
				t.Errorf("lease %v, grace %v: %v before the end SIGTERM, %v the guard, %v SIGKILL", lease, grace,
					expires.Sub(s.termAt), expires.Sub(guard.termAt), expires.Sub(s.killAt))
			}
			if before := expires.Sub(s.termAt); before > lease/2 {
				t.Errorf("lease %v, grace %v: SIGTERM comes %v before the end, no time is left to renew", lease, grace, before)
			}
			if every := lookEvery(lease); every > lease/4 && every > 5*time.Millisecond {
				t.Errorf("lease %v: looked at every %v", lease, every)
			}
		}
	}
}

func TestGraceEnd(t *testing.T) {
	for _, test := range []struct{ left, grace, want time.Duration }{
		{time.Minute, 10 * time.Second, 10 * time.Second},                        // the whole grace
		{5 * time.Second, 10 * time.Second, 4800 * time.Millisecond},             // not beyond the lease
		{400 * time.Millisecond, 400 * time.Millisecond, 300 * time.Millisecond}, // a quarter before its end
		{100 * time.Millisecond, 10 * time.Second, -100 * time.Millisecond},      // at once
	} {
		s := schedule{grace: test.grace}
		s.follow(epoch.Add(test.left))
		if got := s.graceEnd(epoch).Sub(epoch); got != test.want {
			t.Errorf("%v left, grace %v: %v, want %v", test.left, test.grace, got, test.want)
		}
	}
}

// event is something that happens to a story.
type event struct {
	at   time.Duration
	what string
}

// story has Run and the guard follow their schedules in virtual time, for a job that only SIGKILL ends.
type story struct {
	lease, grace, maxHold time.Duration
	events                []event // in their order

	now, expires          time.Time
	run, guard            schedule
	runWakes, guardWakes  time.Time
	stopped, dead         bool // Run
	guardActed            bool
	signals               []event
	termAt, killAt        time.Time // the first of each
	leaseAtTerm, leaseEnd time.Time
}

// play goes on until SIGKILL.
func (s *story) play() {
	s.now, s.expires = epoch, epoch.Add(s.lease)
	s.run = schedule{grace: s.grace}
	if s.maxHold > 0 {
		s.run.endAt = epoch.Add(s.maxHold)
	}
	s.runLooks()
	for events := s.events; s.killAt.IsZero() && s.now.Before(epoch.Add(100*s.lease)); {
		s.now = s.guardWakes
		if !s.stopped && !s.dead && !s.runWakes.After(s.now) {
			s.now = s.runWakes
		}
		switch {
		case len(events) > 0 && epoch.Add(events[0].at).Before(s.now):
			s.now = epoch.Add(events[0].at)
			s.happen(events[0].what)
			events = events[1:]
		case !s.stopped && !s.dead && s.now.Equal(s.runWakes):
			s.runLooks()
		default:
			s.guardLooks()
		}
	}
}

func (s *story) happen(what string) {
	switch {
	case s.dead:
	case what == "die":
		s.dead = true
		s.guard.runDied(s.now)
		s.guardLooks()
	case what == "continue":
		s.stopped = false
		s.runLooks()
	case s.stopped:
	case what == "stop":
		s.stopped = true
	case s.run.lost:
	case what == "renew":
		s.expires = s.now.Add(s.lease)
	case what == "release":
		s.expires = s.now
		fallthrough
	case what == "soft break":
		s.run.lost = true
		s.run.follow(s.expires)
		if !s.run.ending {
			s.send("Run", "TERM")
			s.run.beginEnding(s.run.graceEnd(s.now))
		}
		s.runLooks()
	}
}

func (s *story) runLooks() {
	s.run.follow(s.expires)
	switch s.run.due(s.now) {
	case holdIsOver, termDue:
		s.send("Run", "TERM")
		s.run.beginEnding(s.run.graceEnd(s.now))
	case killDue:
		s.send("Run", "KILL")
	}
	s.runWakes = s.now.Add(s.run.wait(s.now, lookEvery(s.lease)))
	switch {
	case s.guardActed:
	case s.run.ending:
		s.guard.beginEnding(s.run.killAt)
	default:
		s.guard = s.run.forGuard()
	}
	s.guardLooks()
}

func (s *story) guardLooks() {
	if s.guard.due(s.now) != nothingDue && !s.guard.ending {
		s.send("guard", "TERM")
		s.guardActed = true
		s.guard.beginEnding(s.guard.killAt)
	}
	if s.guard.due(s.now) == killDue {
		s.send("guard", "KILL")
	}
	s.guardWakes = s.now.Add(s.guard.wait(s.now, time.Second))
}

// send notes only the first signal of each kind. The stopRight lets no second SIGTERM through.
func (s *story) send(sender, signal string) {
	first := map[string]*time.Time{"TERM": &s.termAt, "KILL": &s.killAt}[signal]
	if first.IsZero() && s.killAt.IsZero() {
		*first = s.now
		s.signals = append(s.signals, event{s.now.Sub(epoch), sender + " " + signal})
		if signal == "TERM" {
			s.leaseAtTerm = s.expires
		}
		s.leaseEnd = s.expires
	}
}

func (s *story) String() string {
	var texts []string
	for _, signal := range s.signals {
		texts = append(texts, fmt.Sprint(signal.what, " at ", signal.at))
	}
	return strings.Join(texts, ", ")
}

// The lease is 30 s, and the grace 10 s.
func TestScheduleStories(t *testing.T) {
	const s = time.Second
	for name, test := range map[string]struct {
		maxHold time.Duration
		events  []event
		want    string
	}{
		"no renewal":                 {want: "Run TERM at 20s, Run KILL at 29.8s"},
		"one renewal":                {events: []event{{10 * s, "renew"}}, want: "Run TERM at 30s, Run KILL at 39.8s"},
		"a renewal after SIGTERM":    {events: []event{{25 * s, "renew"}}, want: "Run TERM at 20s, Run KILL at 29.8s"},
		"max-hold":                   {maxHold: 5 * s, want: "Run TERM at 5s, Run KILL at 15s"},
		"max-hold after the lease":   {maxHold: 25 * s, want: "Run TERM at 20s, Run KILL at 29.8s"},
		"a soft break":               {events: []event{{s, "soft break"}}, want: "Run TERM at 1s, Run KILL at 11s"},
		"a late soft break":          {events: []event{{19900 * time.Millisecond, "soft break"}}, want: "Run TERM at 19.9s, Run KILL at 29.8s"},
		"a lock that is gone":        {events: []event{{s, "release"}}, want: "Run TERM at 1s, Run KILL at 11s"},
		"Run is stopped":             {events: []event{{s, "stop"}}, want: "guard TERM at 22.5s, guard KILL at 29.8s"},
		"Run goes on in time":        {events: []event{{s, "stop"}, {21 * s, "continue"}}, want: "Run TERM at 21s, Run KILL at 29.8s"},
		"Run is stopped after TERM":  {maxHold: 5 * s, events: []event{{6 * s, "stop"}}, want: "Run TERM at 5s, guard KILL at 15s"},
		"Run dies":                   {events: []event{{s, "die"}}, want: "guard TERM at 1s, guard KILL at 11s"},
		"Run dies late":              {events: []event{{s, "stop"}, {22 * s, "die"}}, want: "guard TERM at 22s, guard KILL at 29.8s"},
		"Run dies after its SIGTERM": {maxHold: 5 * s, events: []event{{14 * s, "die"}}, want: "Run TERM at 5s, guard KILL at 15s"},
	} {
		story := story{lease: 30 * s, grace: 10 * s, maxHold: test.maxHold, events: test.events}
		story.play()
		if story.String() != test.want {
			t.Errorf("%s: %v, want %s", name, &story, test.want)
		}
	}
}

func TestDueOfALateOrLostCaller(t *testing.T) {
	s := schedule{grace: 10 * time.Second}
	s.follow(epoch.Add(30 * time.Second))
	late := epoch.Add(time.Hour)
	if s.due(late) != killDue {
		t.Errorf("after the lease %v is due, want SIGKILL without a grace", s.due(late))
	}
	s.lost = true
	if s.due(epoch) != termDue {
		t.Errorf("for a lost lock %v is due, want SIGTERM", s.due(epoch))
	}
	s.killed = true
	if s.due(late) != nothingDue || s.wait(late, time.Second) != time.Second {
		t.Errorf("after SIGKILL %v is due, and again in %v", s.due(late), s.wait(late, time.Second))
	}
}

func TestScheduleProperties(t *testing.T) {
	const tick = time.Millisecond // the shortest wait
	kinds := slices.Concat(slices.Repeat([]string{"renew"}, 20), []string{"stop", "stop", "continue", "continue", "continue", "die", "soft break", "release"})
	for seed := range uint64(3000) {
		random := rand.New(rand.NewPCG(seed, 0))
		below := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
		s := story{lease: time.Second + below(time.Minute)}
		s.grace = 100*tick + below(MaxGrace(s.lease)-100*tick)
		if seed%3 == 0 {
			s.maxHold = tick + below(2*s.lease)
		}
		for at := below(s.lease / 2); len(s.events) < 12; at += tick + below(s.lease/2) {
			s.events = append(s.events, event{at, kinds[random.IntN(len(kinds))]})
		}
		s.play()
		hadBy := func(at time.Time, kinds ...string) bool {
			return slices.ContainsFunc(s.events, func(e event) bool { return !epoch.Add(e.at).After(at) && slices.Contains(kinds, e.what) })
		}
		require := func(holds bool, property string) {
			if !holds {
				t.Fatalf("seed %d: not true: %s\nlease %v, grace %v, max-hold %v, events %v\n%v", seed, property, s.lease, s.grace, s.maxHold, s.events, &s)
			}
		}
		isMaxHoldOver := s.maxHold > 0 && !s.termAt.Before(epoch.Add(s.maxHold))
		isLeaseShort := s.leaseAtTerm.Sub(s.termAt) <= s.grace
		require(len(s.signals) == 2 && !s.termAt.IsZero(), "SIGTERM comes, and then SIGKILL")
		require(s.killAt.Before(s.leaseEnd) || hadBy(s.killAt, "release"), "SIGKILL comes within the lease")
		require(s.killAt.Sub(s.termAt) <= s.grace+tick, "SIGKILL comes within the grace")
		require(s.killAt.Sub(s.termAt) >= s.grace/2-tick, "the job gets half of its grace at least")
		require(s.signals[0].what == "Run TERM" || hadBy(s.termAt, "stop", "die"), "the guard acts only if Run can't")
		require(isLeaseShort || isMaxHoldOver || hadBy(s.termAt, "stop", "die", "soft break"), "SIGTERM has a reason")
		require(s.maxHold == 0 || s.termAt.Sub(epoch) <= s.maxHold+tick || hadBy(s.termAt, "stop"), "SIGTERM comes by --max-hold")
	}
}

package epochclock

import (
	"testing"
	"time"
)

func TestResume(t *testing.T) {
	const at, year = 62_000_000, 365 * 86_400
	for name, c := range map[string]struct {
		saved Saved
		moved time.Duration // the wall clock, since At
		want  time.Duration // the lead
	}{
		"no lead":                             {Saved{at - 9, at, 0}, time.Hour, 0},
		"no lead, and a clock that went back": {Saved{at - 9, at, 0}, -day, 0},
		"a few quick restarts":                {Saved{at + 3, at, 0}, 0, 0},
		"an epoch that is ahead":              {Saved{at + 50, at, 0}, day, 50 * time.Second},
		"a small lead outlasts any downtime":  {Saved{at, at, 60}, 100 * day, time.Minute},
		"a downtime below the lead":           {Saved{at, at, 600}, 9 * time.Minute, 10 * time.Minute},
		"the clock has made up the lead":      {Saved{at, at, 600}, 10 * time.Minute, 0},
		"a backup of a month ago":             {Saved{at, at, year}, 30 * day, 365 * day},
		"the clock has made up most of it":    {Saved{at, at, year}, 364 * day, day},
		"a lead, and a clock that went back":  {Saved{at, at, 600}, -day, day + 10*time.Minute},
		"a clock that was not set, and is":    {Saved{at - 9, 0, at}, at*time.Second + time.Minute, 0},
		"a clock that is still not set":       {Saved{at - 9, 0, at}, -day, at*time.Second + day},
		"a file without a clock":              {Saved{at + year, 0, 0}, at * time.Second, 0},
	} {
		now := Reading{Wall: seconds(c.saved.At) + c.moved, Monotonic: time.Hour}
		clock := Resume(c.saved, now)
		later := Reading{now.Wall + day, now.Monotonic + day}
		if clock.Lead(now) != c.want || clock.Lead(later) != c.want {
			t.Errorf("%s: the lead is %v, and a day later %v; want %v", name, clock.Lead(now), clock.Lead(later), c.want)
		}
	}
}

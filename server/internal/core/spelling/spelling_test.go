package spelling

import (
	"strings"
	"testing"
	"time"
)

var durations = map[string]time.Duration{
	"0": 0, "-1s": -time.Second, "1h30m": 90 * time.Minute, "5us": 5 * time.Microsecond, " 1h\r": time.Hour,
	"1 h": time.Hour, "1H": time.Hour, "1\u00a0h": time.Hour, "1h 30m": 90 * time.Minute, "2 Hours 1 MIN": 121 * time.Minute,
	"30 sec": 30 * time.Second, "500 ms": 500 * time.Millisecond, "0.1 s": 100 * time.Millisecond, "010 s": 10 * time.Second,
	"1d": day, "7 days": 168 * time.Hour, "1.1d": 1584 * time.Minute, "1d12h": 36 * time.Hour,
}

func TestDuration(t *testing.T) {
	for text, want := range durations {
		got, err := Duration(text)
		if err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", " ", "3600", "1M", "1 M", "1H30M", "1 month", "1y", "1h30", "1 000 s", "1,5h", "1:30", "d", "1 m s", "-1d", "1d-1h",
		"106752d", "106751d 106751d", "99999999999999999999 s",
	} {
		got, err := Duration(text)
		if err == nil {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}

// What time.ParseDuration accepts keeps its meaning, and nothing else is negative.
func FuzzDuration(f *testing.F) {
	for text := range durations {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Duration(text)
		want, refused := time.ParseDuration(text)
		if refused == nil && (err != nil || got != want) {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
		if got < 0 && !strings.Contains(text, "-") {
			t.Errorf("%q: got %v", text, got)
		}
	})
}

func TestWord(t *testing.T) {
	for text, want := range map[string]string{"INFO": "info", "Warning": "warn", "TRUE": "on", "on\r": "on", "No": "No", "Loud": "Loud", " ": " "} {
		got := Word(text, "", "info", "warn", "on")
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestName(t *testing.T) {
	for text, want := range map[string]string{"max_lease": "max-lease", "MAX_LEASE": "max-lease", "maxLease": "max-lease", "max_leese": "max_leese"} {
		got := Name(text, []string{"max-held", "max-lease"})
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

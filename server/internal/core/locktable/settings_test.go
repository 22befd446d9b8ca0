package locktable

import (
	"testing"
	"time"
)

// A node with a default of 5 s and a maximum of 60 s takes over a grant with 600 s left.
func TestSettingsOfTheNextNodeShortenNoLease(t *testing.T) {
	for asked, want := range map[time.Duration]time.Duration{0: 600 * time.Second, time.Hour: 600 * time.Second, time.Second: time.Second} {
		s := New(Config{DefaultLease: time.Hour, MaxLease: time.Hour, MaxFinished: 10, NextToken: func() (uint64, bool) { return 1, true }})
		s.Acquire(0, &Acquire{Session: 1, Key: []byte("k"), Lease: 600 * time.Second}, Refusals{})
		s.Effects()
		s.cfg.DefaultLease, s.cfg.MaxLease = 5*time.Second, time.Minute
		s.term++
		got, held := s.Keep(0, Keeper{Session: 1}, []byte("k"), 1, asked)
		if !held || got != want {
			t.Errorf("a keep for %v got %v, held: %v; want %v", asked, got, held, want)
		}
	}
}

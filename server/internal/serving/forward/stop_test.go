package forward

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitRecovery(t *testing.T) {
	const stopAt, limit = 10 * time.Second, 6 * time.Second
	for name, test := range map[string]struct {
		hadClient bool
		changes   []time.Duration // in seconds
		wait      time.Duration
	}{
		"no client":            {false, []time.Duration{9}, 0},
		"no change":            {true, nil, 0},
		"an old change":        {true, []time.Duration{6}, 0},
		"a recent change":      {true, []time.Duration{1, 9}, 3 * time.Second},
		"a change meanwhile":   {true, []time.Duration{9, 11}, 5 * time.Second},
		"changes all the time": {true, []time.Duration{9, 12, 15, 18}, limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := server("ours", true)
			if test.hadClient {
				s.hadClient.Store(true)
			}
			for _, at := range test.changes {
				time.AfterFunc(at*time.Second, s.NoteChange)
			}
			time.Sleep(stopAt)
			began := time.Now()
			s.AwaitRecovery(limit)
			if waited := time.Since(began); waited != test.wait {
				t.Errorf("%s: waited %v, want %v", name, waited, test.wait)
			}
		})
	}
}

// A client that has been connected for long must be able to ask again too.
func TestLinger(t *testing.T) {
	for hadClient, want := range map[bool]time.Duration{false: 0, true: 250 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s := server("ours", true)
			s.hadClient.Store(hadClient)
			time.Sleep(time.Minute)
			began := time.Now()
			s.Linger(t.Context())
			if waited := time.Since(began); waited != want {
				t.Errorf("with a client: %v; waited %v, want %v", hadClient, waited, want)
			}
			short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			if s.Linger(short); short.Err() != nil {
				t.Error("no time is left for the last answers")
			}
		})
	}
}

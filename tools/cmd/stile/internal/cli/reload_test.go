package cli

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestReloadOfAFileThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		contents := make(chan string)
		var reads atomic.Int32
		warnings := 0
		r := &reloader{inForce: loaded{secret: "first"}, warn: func(string, ...any) { warnings++ }}
		r.read = func() loaded {
			reads.Add(1)
			return loaded{secret: <-contents}
		}
		wantSecret := func(want string, after time.Duration) {
			t.Helper()
			began := time.Now()
			secret, _, err := r.credentials(t.Context())
			if err != nil || secret != want || time.Since(began) != after {
				t.Errorf("%q, %v after %v; want %q after %v", secret, err, time.Since(began), want, after)
			}
		}
		wantSecret("first", reloadLimit)
		wantSecret("first", 0)
		if reads.Load() != 1 || warnings != 1 {
			t.Errorf("%d reads and %d warnings, want one of each", reads.Load(), warnings)
		}
		contents <- "overdue"
		synctest.Wait()
		go func() { contents <- "current" }()
		wantSecret("current", 0)
	})
}

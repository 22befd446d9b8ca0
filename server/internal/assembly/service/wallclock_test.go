package service

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

func TestAClockBehindTheEpochsIsAProblem(t *testing.T) {
	for name, mode := range map[string]contract.Durability{"async": contract.Memory, "quorum": contract.Quorum} {
		t.Run(name, func(t *testing.T) {
			cfg := with(func(c *config.Config) { c.Self, c.Durability, c.StateDir = -1, mode, stateDir(t) })
			store, err := fencing.OpenStore(cfg.StateDir)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = store.Close() }()
			var slow atomic.Int64
			s := startWithClock(t, cfg, store, func() time.Time { return time.Now().Add(-time.Duration(slow.Load())) })
			defer s.Stop()
			waitFor(t, "an epoch", func() bool { return s.loop.Epoch() > 0 })
			for _, by := range []time.Duration{0, time.Hour, 57 * 365 * 24 * time.Hour, 0} {
				slow.Store(int64(by))
				problems := strings.Join(s.Status().Problems, "\n")
				if strings.Contains(problems, "clock and epochs disagree") != (by > 0) {
					t.Errorf("with a clock that is slow by %v the problems are %q", by, problems)
				}
			}
		})
	}
}

package node

import (
	"context"
	"log/slog"
	"net"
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
			rc := RuntimeConfig{
				Config: cfg, Addr: new(net.TCPAddr), Store: store, Log: slog.New(slog.DiscardHandler), History: new(History),
				Wall: func() time.Time { return time.Now().Add(-time.Duration(slow.Load())) },
			}
			if mode == contract.Quorum {
				rc.Quorum, err = OpenQuorumLog(cfg, rc.Log)
			}
			if err != nil {
				t.Fatal(err)
			}
			rt := newRuntime(t, rc)
			defer func() { _ = rt.Shutdown(context.Background()) }()
			waitFor(t, "an epoch", func() bool { return rt.Epoch() > 0 })
			for _, by := range []time.Duration{0, time.Hour, 57 * 365 * 24 * time.Hour, 0} {
				slow.Store(int64(by))
				problems := strings.Join(rt.Status().Problems, "\n")
				if strings.Contains(problems, "clock and epochs disagree") != (by > 0) {
					t.Errorf("with a clock that is slow by %v the problems are %q", by, problems)
				}
			}
		})
	}
}

package service

import (
	"net"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/epochclock"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// Tokens rise over two failures in a row, whichever node's clock is ahead: the first active node
// fails, then its successor, and the first one restarts and reaches no other node.
func TestClocksThatDiffer(t *testing.T) {
	for name, ahead := range map[string][2]time.Duration{
		"the successor's clock is ahead": {0, 10 * time.Minute},
		"the first one's clock is ahead": {10 * time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var list contract.List
			var listeners [2]net.Listener
			var dirs [2]string
			var stores [2]*fencing.Store
			for id := range 2 {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				dirs[id], listeners[id] = stateDir(t), l
				list = append(list, contract.Peer{ID: uint8(id), Addr: l.Addr().String()})
			}
			start := func(id int) (h *Service, kill func()) {
				t.Helper()
				store, err := fencing.OpenStore(dirs[id])
				if err != nil {
					t.Fatal(err)
				}
				stores[id] = store
				cfg := with(func(c *config.Config) {
					c.ForgetLocks()
					c.StateDir = dirs[id]
					c.PeerList, c.Self, c.Heartbeat, c.FailbackDelay = list, id, 100*time.Millisecond, config.FailbackManual
				})
				h = startWithClock(t, cfg, store, func() time.Time { return time.Now().Add(ahead[id]) })
				if listeners[id] == nil { // the one before was closed with its node
					if listeners[id], err = net.Listen("tcp", list[id].Addr); err != nil {
						t.Fatal(err)
					}
				}
				go h.Node().Serve(listeners[id])
				return h, func() {
					h.Kill()
					listeners[id] = nil
					store.Close()
				}
			}
			token := func(h *Service) uint64 {
				t.Helper()
				for begin := time.Now(); h.Status().Role != contract.Active.String(); time.Sleep(5 * time.Millisecond) {
					if time.Since(begin) > patience {
						t.Fatalf("it is not active: %+v", h.Status())
					}
				}
				token, ok := h.loop.NextToken()
				if !ok {
					t.Fatal("it has no token")
				}
				return token
			}
			first, killFirst := start(0)
			last := token(first)
			second, killSecond := start(1)
			for begin := time.Now(); !second.Status().Complete || second.Status().Active != 0; time.Sleep(5 * time.Millisecond) {
				if time.Since(begin) > patience {
					t.Fatalf("it has not got the table: %+v", second.Status())
				}
			}
			// They know each other's clocks, and have stored that.
			for begin := time.Now(); ; time.Sleep(5 * time.Millisecond) {
				a, b := int64(stores[0].Second(time.Now().Add(ahead[0]))), int64(stores[1].Second(time.Now().Add(ahead[1])))
				if max(a, b)-min(a, b) < 5 {
					break
				}
				if time.Since(begin) > patience {
					t.Fatalf("their epochs are %d and %d", a, b)
				}
			}
			for _, store := range stores {
				if err := store.Remember(t.Context(), fencing.Pair{}); err != nil {
					t.Fatal(err)
				}
			}
			killFirst()
			if next := token(second); next <= last {
				t.Errorf("after one death: token %d after %d", next, last)
			} else {
				last = next
			}
			killSecond()
			// The first node has missed that epoch, which may be a few seconds ahead of the fastest clock.
			time.Sleep(epochclock.Slack)
			first, killFirst = start(0)
			defer killFirst()
			if next := token(first); next <= last {
				t.Errorf("after two deaths: token %d after %d", next, last)
			}
		})
	}
}

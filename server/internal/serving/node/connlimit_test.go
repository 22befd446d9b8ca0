package node

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/connlimit"
	"github.com/stile-lock/stile/server/internal/settings/config"
)

// tenants is a node with the accounts busy and calm, which allows 4 connections, 3 of them from one address.
type tenants struct {
	t *testing.T
	n *Node
}

func withTenants(t *testing.T, f func(w tenants)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := accounts.NewRegistry()
		setAccounts(t, r, "busy: {secret-file: busy, keys: busy/, max-connections: 2}\ncalm: {secret-file: calm, keys: calm/}")
		f(tenants{t, aloneNode(t, Config{Config: with(func(c *config.Config) {
			c.Accounts, c.MaxConnections, c.MaxConnectionsPerAddress = r, 4, 3
		})})})
	})
}

// dial connects from 192.0.2.host as Serve would, and says hello unless the secret is "". Host 0 is the node's HTTP server.
func (w tenants) dial(host byte, secret string) *talk {
	w.t.Helper()
	var ours, theirs net.Conn
	if host == 0 {
		ours, _ = gateway{Node: w.n}.Local()
	} else {
		ours, theirs = net.Pipe()
		far := from{theirs, &net.TCPAddr{IP: net.IPv4(192, 0, 2, host)}}
		slot, _ := w.n.takeSlot(nil)
		w.n.open(far, slot, addressOf(far), direct)
	}
	w.t.Cleanup(func() { _ = ours.Close() })
	c := &talk{w.t, ours, bufio.NewReader(ours)}
	if secret != "" {
		c.want("H 1 me "+secret, "H 1")
	}
	return c
}

// restricted counts the connections over a limit. The node must be at rest.
func (w tenants) restricted() (count int) {
	synctest.Wait()
	w.n.slots.each(func(c *conn) {
		if c.limits.OverLimit() {
			count++
		}
	})
	return count
}

func (c *talk) wantNext(begins ...string) {
	c.t.Helper()
	for _, begin := range begins {
		if got := c.next(); !strings.HasPrefix(got, begin) {
			c.t.Errorf("received %q, want %q", got, begin)
		}
	}
}

func TestRenewalsAndReleasesPassEveryLimitOfConnections(t *testing.T) {
	for _, tc := range []struct {
		name, account string
		open          []byte // hosts that have a connection
		host          byte
		limit         string
	}{
		{"account", "busy", []byte{1, 2}, 3, "account busy has max-connections (2)"},
		{"account over HTTP", "busy", []byte{0, 2}, 0, "account busy has max-connections (2)"},
		{"address", "calm", []byte{1, 1, 1}, 1, connlimit.TooManyOfAddress},
		{"node", "calm", []byte{1, 2, 3, 4}, 5, connlimit.TooMany},
		{"node over HTTP", "calm", []byte{1, 2, 3, 4}, 0, connlimit.TooMany},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withTenants(t, func(w tenants) {
				var first *talk
				for _, host := range tc.open {
					first = w.dial(host, tc.account)
				}
				k, limit := tc.account+"/k", "E ? ? limit "+tc.limit
				first.want("A "+k+" 0 30 n1", "A "+k+" 1")

				c := w.dial(tc.host, tc.account)
				c.want("K "+k+" 1 60", "K "+k+" 1 60")
				c.want("P x", "P x")
				// The renewal behind an acquire is served, but no cancel claims that the acquire had its effect.
				c.say("A " + k + "2 0 30\nC " + k + " n1\nK " + k + " 1 50")
				c.wantNext("K "+k+" 1 50", limit, "closed")
				w.dial(tc.host, tc.account).want("W "+k, limit)
				w.dial(tc.host, tc.account).wantNext(limit, "closed")

				c = w.dial(tc.host, tc.account)
				c.want("R "+k+" 1", "R "+k+" 1")
				if s := w.n.Status(); s.Held != 0 || s.Connections != len(tc.open) {
					w.t.Errorf("%+v", s)
				}
				_ = first.nc.Close()
				synctest.Wait()
				c.want("A "+k+" 0 30", "A "+k+" 2")
				c.hearNothing(2 * connlimit.AfterChange)
				if s := w.n.Status(); s.Connections != len(tc.open) || w.restricted() > 0 {
					w.t.Errorf("after a place became free: %+v", s)
				}
			})
		})
	}
}

func TestRefusalAtALimitIsLoggedAtALimitedRate(t *testing.T) {
	withTenants(t, func(w tenants) {
		var log bytes.Buffer
		w.n.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		for range 3 {
			w.dial(1, "calm")
		}
		for range 3 {
			w.dial(1, "").wantNext("E ? ? limit", "closed")
		}
		synctest.Wait()
		const want = `level=WARN msg="connection refused at a limit" reason="too many connections from this address" remote=192.0.2.1`
		if strings.Count(log.String(), want) != 1 {
			w.t.Errorf("the log has:\n%s", &log)
		}
	})
}

func TestWhatEndsARestrictedConnection(t *testing.T) {
	withTenants(t, func(w tenants) {
		for range 3 {
			w.dial(1, "calm")
		}
		const limit = "E ? ? limit " + connlimit.TooManyOfAddress
		w.dial(1, "").wantNext(limit, "closed")
		for _, line := range []string{"P x", "K calm/k 1 5", "A calm/k 0 0", "nonsense"} {
			w.dial(1, "").want(line, limit)
		}
		if rejected := w.n.Counts().Rejected; rejected != 5 {
			w.t.Errorf("%d connections count as rejected", rejected)
		}
		served := w.dial(1, "calm")
		served.want("R calm/k 1", "E R calm/k not-held")
		served.hearNothing(connlimit.AfterChange - time.Second)
		served.wantNext("closed")
	})
}

// A client repeats a renewal every 200 ms, but its waiting calls ask on a new connection at once.
func TestWaitingCallsLeaveTimeForRenewalsAtTheLimit(t *testing.T) {
	withTenants(t, func(w tenants) {
		w.dial(1, "busy")
		w.dial(1, "busy").want("A busy/k 0 30", "A busy/k 1")
		const limit = "E ? ? limit account busy"
		for _, calls := range []string{"A busy/k 0 30 n1", "A busy/k 5 30 n1\nA busy/k 5 30 n2", "W busy/k 1 30"} {
			c := w.dial(2, "busy")
			c.say(calls)
			time.Sleep(200 * time.Millisecond)
			c.want("K busy/k 1 30", "K busy/k 1 30")
			c.wantNext(limit, "closed")
		}
		began := time.Now()
		w.dial(2, "busy").want("A busy/other -1 30", limit)
		if took := time.Since(began); took >= 200*time.Millisecond {
			w.t.Errorf("a try has learnt of the limit after %v", took)
		}
	})
}

func TestOneRequestOverTheLimitGetsAPlaceThatBecomesFree(t *testing.T) {
	for lines, want := range map[string]string{
		"A busy/k 5 30 n1":               "A busy/k 1",
		"A busy/k 5 30 n1\nC busy/k n1":  "E ? ? limit",
		"A busy/k 5 30 n1\nA busy/k 5 0": "E ? ? limit",
	} {
		t.Run(lines, func(t *testing.T) {
			withTenants(t, func(w tenants) {
				w.dial(1, "busy")
				leaving, c := w.dial(1, "busy"), w.dial(2, "busy")
				c.say(lines)
				time.Sleep(150 * time.Millisecond)
				_ = leaving.nc.Close()
				c.wantNext(want)
				if want[0] == 'A' {
					c.hearNothing(2 * connlimit.AfterChange)
					c.want("A busy/next 0 30", "A busy/next 2")
				} else if held := w.n.Status().Held; held != 0 {
					w.t.Errorf("a refused request has taken %d locks", held)
				}
			})
		})
	}
}

func TestAnAccountOverItsLimitLeavesThePlacesToOthers(t *testing.T) {
	withTenants(t, func(w tenants) {
		for range 4 {
			w.dial(1, "calm")
		}
		// The node is full, so this holder is restricted too. The flood must replace its own connections.
		holder, began := w.dial(2, "calm"), time.Now()
		flood := func() {
			for range 3 * connlimit.ExtraSlots {
				c := w.dial(2, "busy")
				go func() { _, _ = io.Copy(io.Discard, c.in) }()
			}
		}
		flood()
		holder.want("R calm/k 1", "E R calm/k not-held")
		w.n.slots.each(func(c *conn) { c.cut() })
		synctest.Wait()

		flood()
		for i := range 2 {
			w.dial(3, "calm").want(fmt.Sprint("A calm/", i, " 0 30"), "A calm/")
		}
		if open := w.n.accounts.Named("busy").Connections.Load(); open != 2 || time.Since(began) > 0 {
			w.t.Errorf("the busy account has %d places, and others have waited for %v", open, time.Since(began))
		}
	})
}

func TestRestrictedConnectionsThatDoNotReadGiveUpTheirSlots(t *testing.T) {
	withTenants(t, func(w tenants) {
		for range 4 + connlimit.ExtraSlots {
			w.dial(1, "busy").say("P unread")
		}
		w.dial(0, "calm").want("A calm/k 0 30", "A calm/k 1")
	})
}

func TestRenewalsAndReleasesPassAPause(t *testing.T) {
	withTenants(t, func(w tenants) {
		c := w.dial(1, "busy")
		c.want("A busy/k 0 30", "A busy/k 1")
		w.n.accounts.Named("busy").Pause(time.Duration(w.n.now()), 1e6)
		c.want("A other 0 0", "E A other forbidden")
		began := time.Now()
		c.want("H 1 next busy", "H 1")
		c.say("A busy/next 0 30 n1\nC busy/next n1\n" + strings.Repeat("A other 0 0\n", connlimit.MaxPostponed-2) + "P x")
		c.wantNext("P x")
		c.want("K busy/k 1 60", "K busy/k 1 60")
		c.want("R busy/k 1", "R busy/k 1")
		w.dial(2, "calm").want("A calm/k 0 30", "A calm/k 2")
		if waited := time.Since(began); waited > 0 {
			w.t.Errorf("the pause has delayed them by %v", waited)
		}
		c.wantNext("A busy/next 3", "C busy/next n1", "E A other forbidden")
		if waited := time.Since(began); waited != 2*time.Second {
			w.t.Errorf("the acquire was postponed by %v", waited)
		}
	})
}

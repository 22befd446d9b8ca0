package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// While no node is known to be active, requests are held, and then answered as the node's new
// role says (SPEC.md 12.3).
func TestRequestsWaitForTheRole(t *testing.T) {
	for _, tc := range []struct {
		name  string
		after time.Duration // until the node knows
		mode  contract.Mode
		want  map[string]string // by request
	}{
		{"active", time.Second, contract.Serve, map[string]string{
			"A free 0 30": "A free 2 30", "A free 1.5 30": "A free 2 30", "A free -1 30": "A free 2 30",
			"A held -1 30": "T held", "A held 1.2 30": "T held", "A held 0.5 30": "T held",
			"R held 1": "R held 1", "K held 1 30": "K held 1 30", "C held n": "C held n", "K held 9 30": "E K held not-held",
		}},
		{"standby", time.Second, contract.Redirect, map[string]string{
			"A held 0 30": "M A held 10.0.0.9:5625", "A held 0.5 30": "T held", "R held 1": "M R held 10.0.0.9:5625",
			"K held 1 30": "M K held 10.0.0.9:5625", "C held n": "M C held 10.0.0.9:5625",
		}},
		{"no majority", time.Second, contract.Refuse, map[string]string{"A held 0 30": "E A held no-active", "R held 1": "E R held no-active"}},
		{"ends", time.Second, contract.Ending, map[string]string{"A held 0 30": "E A held stopping", "R held 1": "R held 1"}},
		{"never known", time.Hour, contract.Hold, map[string]string{
			"A held 0 30": "E A held no-active", "A held 1 30": "T held", "A held 60 30": "E A held no-active",
			"R held 1": "E R held no-active", "K held 1 30": "E K held no-active", "C held n": "E C held no-active",
		}},
	} {
		for request, want := range tc.want {
			for _, mode := range []contract.Mode{contract.Hold, contract.Freeze} {
				synctest.Test(t, func(t *testing.T) {
					n, _ := clusterNode(t)
					holder, c := talkTo(t, n), talkTo(t, n)
					holder.say("A held 0 60")
					n.Table().Committed(1<<64 - 1)
					holder.hear("A held 1 60")
					n.Table().SetMode(mode, "")
					begin := time.Now()
					time.AfterFunc(tc.after, func() { n.Table().SetMode(tc.mode, "10.0.0.9:5625") })
					c.say(request)
					if got := n.Status().OnHold; got != 1 {
						t.Errorf("%d connections wait", got)
					}
					line, err := c.in.ReadString('\n')
					if err != nil || line != want+"\n" {
						t.Errorf("%s, %v, %s: received %q, %v, want %q", tc.name, mode, request, line, err, want)
					}
					took := time.Since(begin)
					if took < 500*time.Millisecond || took > 2*time.Second {
						t.Errorf("%s, %v, %s: answered after %v", tc.name, mode, request, took)
					}
					if got := n.Status().OnHold; got != 0 {
						t.Errorf("%d connections wait at the end", got)
					}
				})
			}
		}
	}
}

// When the node is no longer active, waiting clients are redirected to the next one. If it is
// active again, they keep their positions in the queue.
func TestWaitersWhenTheRoleChanges(t *testing.T) {
	for _, mode := range []contract.Mode{contract.Redirect, contract.Serve} {
		synctest.Test(t, func(t *testing.T) {
			n, _ := clusterNode(t)
			table := n.Table()
			table.Committed(1<<64 - 1)
			a, b, c := talkTo(t, n), talkTo(t, n), talkTo(t, n)
			a.say("A k 0 60")
			a.hear("A k 1 60")
			b.say("A k 0 60")
			c.say("A k 1 60")
			table.SetMode(contract.Freeze, "")
			demote(table)
			table.SetMode(contract.Hold, "")
			c.hear("T k")
			if mode == contract.Redirect {
				table.SetMode(mode, "10.0.0.9:5625")
				b.hear("M A k 10.0.0.9:5625")
				return
			}
			promote(table)
			table.SetMode(mode, "")
			a.say("R k 1")
			a.hear("R k 1")
			b.hear("A k 2 60")
		})
	}
}

func demote(t Table) {
	for i := range t.Shards() {
		t.With(i, func(s *locktable.Shard) { s.Follow(t.Now()) })
	}
}

func promote(t Table) {
	for i := range t.Shards() {
		t.With(i, func(s *locktable.Shard) { s.Promote(t.Now(), 0) })
	}
}

// If a client vanishes during a handoff before it was told of its grant, the successor must not
// have that grant: the key would stay held until the lease ends.
func TestClientVanishesDuringAHandoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log := clusterNode(t)
		table := n.Table()
		a, b, next := talkTo(t, n), talkTo(t, n), talkTo(t, n)
		a.say("A k 0 60\nA other 0 60")
		table.Committed(log.Pos())
		a.hear("A k 1 60")
		a.hear("A other 2 60")
		b.say("A k 0 60")
		next.say("A k 0 60")
		a.say("R k 1")
		table.SetMode(contract.Freeze, "") // b has the key, and the standbys do not know yet
		before := log.Pos()
		b.nc.Close()
		synctest.Wait()
		if held := n.Status().Held; held != 1 || log.Pos() == before {
			t.Errorf("%d keys are held; the log has the end: %t", held, log.Pos() != before)
		}
		time.Sleep(time.Second)
		if held := n.Status().Held; held != 1 {
			t.Error("a key is granted while the table stands still")
		}
		table.SetMode(contract.Serve, "") // the successor was lost
		time.Sleep(time.Millisecond)
		table.Committed(log.Pos())
		a.hear("R k 1")
		next.hear("A k 4 60")
	})
}

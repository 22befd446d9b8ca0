package sim

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// These tests follow sync-mode.md 2 and 3.

const (
	// tryPatience is how long a client waits for the answer to a single try.
	tryPatience = 200 * time.Millisecond
	tries       = 400
)

// lateTries sends one try after the other to the first node, and counts those that a client would have given up.
func (w *world) lateTries() (late int) {
	for i := range tries {
		r := w.nodes[0].ask(request{op: protocol.OpAcquire, key: "try" + strconv.Itoa(i), wait: protocol.NoQueue, lease: time.Second})
		for end := w.now + tryPatience; r.answer == nil && w.now < end; {
			w.run(time.Millisecond)
		}
		if r.answer == nil || r.answer.kind != protocol.OpAcquire {
			late++
		}
		w.run(50 * time.Millisecond)
	}
	return late
}

func (w *world) repeat(period Time, f func()) {
	f()
	w.after(period, func() { w.repeat(period, f) })
}

func TestOneSlowStandbyOfThree(t *testing.T) {
	const ms = time.Millisecond
	delay := func(least, most Time) func(*world, *node) {
		return func(w *world, n *node) { w.delayPackets(n, least, most, forever) }
	}
	stall := func(lasts, every Time) func(*world, *node) {
		return func(w *world, n *node) { w.repeat(every, func() { n.proc.pause(lasts) }) }
	}
	loss := func(rate float64) func(*world, *node) {
		return func(w *world, n *node) {
			w.quiet = false // or no packet is lost
			w.losePackets(n, rate, forever)
		}
	}
	conditions := map[string]struct {
		begin     func(*world, *node)
		isProblem bool
	}{
		"round trip of 40 ms":        {delay(20*ms, 20*ms), false},
		"round trip of 240 ms":       {delay(120*ms, 120*ms), true},
		"jitter of up to 150 ms":     {delay(0, 150*ms), true},
		"stopped 90 of every 100 ms": {stall(90*ms, 100*ms), false},
		"stopped 0.3 of every 1 s":   {stall(300*ms, time.Second), true},
		"stopped 1.5 of every 4.5 s": {stall(1500*ms, 4500*ms), false},
		"1 % loss":                   {loss(0.01), false},
		"10 % loss":                  {loss(0.1), true},
		"loses power":                {func(w *world, n *node) { w.hostDown(n, forever) }, false},
		"crashes every 3 s": {func(w *world, n *node) {
			w.repeat(3*time.Second, func() { n.kill(); w.restart(n, 100*ms) })
		}, false},
		"link down 2 of every 6 s": {func(w *world, n *node) {
			w.repeat(6*time.Second, func() { w.cut(0, n.id, 2*time.Second); w.cut(n.id, 0, 2*time.Second) })
		}, false},
	}
	for name, c := range conditions {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, inSync)
			c.begin(w, w.nodes[2])
			late := w.lateTries()
			t.Logf("%d of %d tries are late", late, tries)
			if late > tries/20 {
				t.Error("that is more than 5 %")
			}
			if c.isProblem && !w.nodes[0].hasProblem("node 2") {
				t.Errorf("the status is %+v", w.nodes[0].status())
			}
		})
	}
}

func TestSlowStandbyIsInSyncWhenItIsQuickAgain(t *testing.T) {
	w := startCluster(t, 1, 3, inSync)
	active := w.nodes[0]
	w.delayPackets(w.nodes[2], 120*time.Millisecond, 120*time.Millisecond, 5*time.Second)
	w.run(5 * time.Second)
	if got := active.status().InSync; !slices.Equal(got, []int{1}) {
		t.Errorf("the nodes %v are in sync beside a slow one", got)
	}
	w.run(12 * time.Second)
	if got := active.status(); len(got.InSync) != 2 || len(got.Problems) > 0 {
		t.Errorf("the status is %+v", got)
	}
}

func TestOnlyStandbyStaysInSyncThoughSlow(t *testing.T) {
	w := startCluster(t, 1, 2, inSync)
	w.delayPackets(w.nodes[1], 120*time.Millisecond, 120*time.Millisecond, forever)
	w.run(5 * time.Second)
	w.nodes[0].hold("lock")
	if !w.nodes[0].hasProblem("single tries can fail") {
		t.Errorf("the status is %+v", w.nodes[0].status())
	}
	w.nodes[0].kill()
	w.servesAfter(0, failureTimeout)
	w.wantHeld("lock")
}

// The standby becomes slow, and then hears nothing more. The two other nodes crash after the first answer that has left
// without it. Wherever the silence begins, the standby has that grant, or knows that it may lack one, or has waited for
// the whole failure timeout in vain.
func TestStandbyIsNotLeftOutUnawares(t *testing.T) {
	for silentFrom := Time(0); silentFrom < time.Second; silentFrom += 2 * moment {
		w := startCluster(t, 1, 3, inSync)
		active, slow := w.nodes[0], w.nodes[2]
		w.delayPackets(slow, 120*time.Millisecond, 120*time.Millisecond, forever)
		w.after(silentFrom, func() { w.cut(0, 2, forever); w.cut(1, 2, forever) })
		w.until("it is left out", func() bool { return len(active.status().InSync) == 1 })
		heardFor := w.now - slow.proc.contacts.heard[0]
		r := active.ask(request{op: protocol.OpAcquire, key: "missed", lease: time.Hour})
		w.until("the lock is granted", func() bool { return r.answer != nil })
		active.kill()
		w.nodes[1].kill()
		w.run(5 * time.Second)
		if w.serving() != nil && heardFor < failureTimeout {
			t.Errorf("the standby serves without a grant, although it had heard the active node %v before", heardFor)
		}
	}
}

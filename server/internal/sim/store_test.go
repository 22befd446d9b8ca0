package sim

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// These tests follow sync-mode.md 1 and 6.

func TestWhatAnAnswerWaitsFor(t *testing.T) {
	const lasts = 80 * time.Millisecond
	delays := map[string]struct {
		begin                    func(*world)
		grantWaits, releaseWaits bool
	}{
		"the flush":           {func(w *world) { w.nodes[0].disk.flushesHang = w.now + lasts }, true, false},
		"the write":           {func(w *world) { w.nodes[0].disk.writesHang = w.now + lasts }, true, true},
		"a standby":           {func(w *world) { w.nodes[2].proc.pause(lasts) }, true, true},
		"a standby's disk":    {func(w *world) { w.nodes[2].disk.writesHang = w.now + lasts }, false, false},
		"nothing that's slow": {func(*world) {}, false, false},
	}
	for name, c := range delays {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, inSync)
			n := w.nodes[0]
			token := n.hold("freed")
			c.begin(w)
			grant := n.ask(request{op: protocol.OpAcquire, key: "lock", lease: time.Hour})
			release := n.ask(request{op: protocol.OpRelease, key: "freed", token: token})
			w.run(moment)
			if grantWaits, releaseWaits := grant.answer == nil, release.answer == nil; grantWaits != c.grantWaits || releaseWaits != c.releaseWaits {
				t.Errorf("the grant waits: %t; the release waits: %t", grantWaits, releaseWaits)
			}
			w.run(lasts)
			if grant.answer == nil || release.answer == nil {
				t.Error("an answer waits although the delay is over")
			}
		})
	}
}

func TestReleaseOutlastsACrashAtOnceAndAPowerCutSoon(t *testing.T) {
	for how, after := range map[string]Time{"crash": 0, "power cut": 50 * time.Millisecond} {
		t.Run(how, func(t *testing.T) {
			for seed := range uint64(10) {
				w := startCluster(t, seed, 1, inSync)
				n := w.nodes[0]
				release := n.ask(request{op: protocol.OpRelease, key: "lock", token: n.hold("lock")})
				w.until("the release is answered", func() bool { return release.answer != nil })
				w.run(after)
				endings[how](n)
				n.start()
				w.servesAfter(0, heartbeat)
				w.wantHeld()
			}
		})
	}
}

func TestStandbyFlushesWithinATenthOfASecond(t *testing.T) {
	w := startCluster(t, 1, 2, inSync)
	r := w.nodes[0].ask(request{op: protocol.OpAcquire, key: "lock", lease: time.Hour})
	w.run(100 * time.Millisecond)
	standby := w.nodes[1]
	state := standby.proc.store.file.State(standby.proc.clock())
	if r.answer == nil || state.Flushed != w.nodes[0].proc.position() {
		t.Errorf("the standby has flushed up to %v, and the active node is at %v", state.Flushed, w.nodes[0].proc.position())
	}
}

func TestNodeWithOnlyARecordRarelyFlushes(t *testing.T) {
	w := startCluster(t, 1, 1, inSync)
	w.nodes[0].finishJob("job")
	before := w.counts["flushes of the table"]
	w.run(95 * time.Second)
	if got := w.counts["flushes of the table"] - before; got != 3 {
		t.Errorf("%d flushes in 95 s, want one every 30 s", got)
	}
}

var brokenDisks = map[string]struct {
	begin   func(d *disk, until Time)
	problem string
}{
	"full":             {func(d *disk, until Time) { d.fill(0, until) }, "too full"},
	"fails":            {func(d *disk, until Time) { d.badUntil = until }, "can't be stored"},
	"hangs":            {func(d *disk, until Time) { d.writesHang, d.flushesHang, d.epochHangs = until, until, until }, "hangs"},
	"only flush hangs": {func(d *disk, until Time) { d.flushesHang = until }, "hangs"},
}

func TestBrokenDiskHandsTheRoleOff(t *testing.T) {
	for how, c := range brokenDisks {
		t.Run(how, func(t *testing.T) {
			w := startCluster(t, 1, 3, inSync, func(p *plan) { p.failback = time.Second })
			first, second, third := w.nodes[0], w.nodes[1], w.nodes[2]
			first.hold("lock")
			c.begin(&second.disk, forever)
			first.hold("noticed")
			w.run(2 * time.Second)
			c.begin(&first.disk, w.now+13*time.Second)
			first.ask(request{op: protocol.OpAcquire, key: "unanswered", lease: time.Second})
			w.run(2 * time.Second)
			if w.serving() != third || !first.hasProblem(c.problem) {
				t.Fatalf("after 2 s the last node is in mode %v, and the first has the status %+v", third.proc.mode, first.status())
			}
			third.hold("next")
			w.run(10 * time.Second)
			w.wantHeld("lock", "next", "noticed")
			w.roles(2)
			w.run(10 * time.Second)
			w.roles(0)
		})
	}
}

func TestAnswersWaitForTheOnlyDisk(t *testing.T) {
	for _, how := range []string{"fails", "hangs"} {
		t.Run(how, func(t *testing.T) {
			w := startCluster(t, 1, 1, inSync)
			n := w.nodes[0]
			n.hold("old")
			brokenDisks[how].begin(&n.disk, w.now+6*time.Second)
			r := n.ask(request{op: protocol.OpAcquire, key: "lock", lease: time.Hour})
			w.run(5 * time.Second)
			if r.answer != nil || !n.hasProblem(brokenDisks[how].problem) {
				t.Fatalf("the answer is %+v, and the status %+v", r.answer, n.status())
			}
			if mode := n.status().Mode; mode != contract.Freeze.String() {
				t.Errorf("the node answers nobody, and reports the mode %s", mode)
			}
			w.until("the lock is granted", func() bool { return r.answer != nil })
			n.powerOff()
			n.start()
			w.servesAfter(0, heartbeat)
			w.wantHeld("lock", "old")
		})
	}
}

// The renewals write many times as much as the volume has room for.
func TestOnlyNodeIsShortOfSpace(t *testing.T) {
	w := startCluster(t, 1, 1, inSync)
	n := w.nodes[0]
	kept, freed := n.hold("kept"), n.hold("freed")
	n.disk.fill(0, forever)
	w.run(time.Second + moment)
	refusal := n.answerOf(request{op: protocol.OpAcquire, key: "new", lease: time.Hour})
	if refusal.code != protocol.CodeNoRoom || !n.hasProblem("too full") {
		t.Errorf("a new lock is answered with %+v, and the status is %+v", refusal, n.status())
	}
	for i := range 1000 {
		r := n.ask(request{op: protocol.OpKeep, key: "kept", token: kept, lease: time.Hour})
		w.run(moment)
		if r.answer == nil || r.answer.kind != protocol.OpKeep {
			t.Fatalf("renewal %d is answered with %+v", i, r.answer)
		}
	}
	n.answerOf(request{op: protocol.OpRelease, key: "freed", token: freed})
	n.disk.repair()
	w.run(time.Second + moment)
	n.hold("new")
	w.wantHeld("kept", "new")
}

// The renewals cause many snapshots, and a crash interrupts some of them.
func TestRenewalsGoOnWithoutSpaceAndFiles(t *testing.T) {
	w := startCluster(t, 1, 1, inSync, func(p *plan) { p.unit = 4 })
	n := w.nodes[0]
	kept, freed := n.hold("kept"), n.hold("freed")
	w.run(2 * time.Second)
	n.beginShortage(true, true, forever)
	for i := range 600 {
		if i%100 == 99 {
			n.kill()
			n.start()
			w.until("the node serves", func() bool { return w.serving() == n })
		}
		r := n.ask(request{op: protocol.OpKeep, key: "kept", token: kept, lease: time.Hour})
		w.run(moment)
		if r.answer == nil || r.answer.kind != protocol.OpKeep {
			t.Fatalf("renewal %d is answered with %+v: %s", i, r.answer, n.problems())
		}
	}
	refusal := n.answerOf(request{op: protocol.OpAcquire, key: "new", lease: time.Hour})
	if refusal.code != protocol.CodeNoRoom {
		t.Errorf("a new lock is answered with %+v", refusal)
	}
	n.answerOf(request{op: protocol.OpRelease, key: "freed", token: freed})
	w.wantHeld("kept")
}

func TestRefusedRemovalOfAnOldFile(t *testing.T) {
	w := startCluster(t, 1, 1, inSync, func(p *plan) { p.unit = 4 })
	n := w.nodes[0]
	token := n.hold("lock")
	files := n.disk.files
	files.Pinned = slices.Min(slices.Collect(maps.Keys(files.Files())))
	for i := 0; len(files.Files()) < 5; i++ { // the mark and the spare file are two of them
		if i > 5000 {
			t.Fatal("no snapshot is written, or the old file is gone")
		}
		n.keep("lock", token, time.Hour)
		w.run(moment)
	}
	n.hold("after")
	if n.proc.mode != contract.Serve || n.status().CannotPersist {
		t.Errorf("the status is %+v", n.status())
	}
	n.powerOff()
	n.start()
	w.servesAfter(0, heartbeat)
	w.wantHeld("after", "lock")
}

func TestSlowDiskIsAProblem(t *testing.T) {
	w := startCluster(t, 1, 1, inSync)
	w.plan.flush = 300 * time.Millisecond
	for i := range 15 {
		w.nodes[0].hold("lock" + strconv.Itoa(i))
	}
	if !w.nodes[0].hasProblem("the disk is slow") {
		t.Errorf("the status is %+v", w.nodes[0].status())
	}
}

//go:build linux

package faults

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/callers"
	"github.com/stile-lock/stile/server/e2e/faults/internal/disk"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// The faults of slow, full and damaged disks. docs/recovery.md and docs/internals/quorum.md say how a node
// must react to each.

// slowestSync is longer than a handoff may take, and far from what counts as a hung disk.
const slowestSync = 800 * time.Millisecond

func (r *run) faultyDisk(id int) disk.Faulty { return r.disks[id].(disk.Faulty) }

// withDisks gives the disks of nodes a fault, runs a function, and heals the disks.
func (r *run) withDisks(ids []int, fault func(disk.Faulty), meanwhile func()) {
	for _, id := range ids {
		fault(r.faultyDisk(id))
		defer r.faultyDisk(id).Heal() // also when the run gives up: a node can't be killed during a sync
	}
	meanwhile()
}

func (r *run) slowToSync(ids []int, meanwhile func()) {
	by := slowestSync / time.Duration(1+r.random.IntN(8))
	r.withDisks(ids, func(d disk.Faulty) { d.SlowSyncs(by) }, meanwhile)
}

func (r *run) slowDisk() {
	r.slowToSync(r.minority(), func() { time.Sleep(outlasting) })
}

// powerCutSlowDisks finds an answer that is sent while its sync still runs. On a fast disk a power cut would rarely
// come between the two.
func (r *run) powerCutSlowDisks() {
	r.withDisks(r.ids(), func(d disk.Faulty) { d.SlowSyncs(slowestSync / 4) }, func() {
		time.Sleep(failureTimeout + r.away())
		r.cutPower(r.activeFirst(), beforeSync(0), failureTimeout, disk.Everything)
	})
	r.Net.Heal()
	r.start(r.ids()...)
}

func (r *run) hungDisk() {
	defer r.happened(judge.HungDisk, time.Now())
	r.withDisks(r.minority(), func(d disk.Faulty) { d.SlowSyncs(time.Hour) }, func() { time.Sleep(5*time.Second + outlasting) })
}

// failingDisk demands that a node in quorum mode ends: it can't know what a failed sync has left on the disk. In sync
// mode the node stores its whole table again.
func (r *run) failingDisk() {
	ids := r.minority()
	if r.Mode == judge.Sync {
		r.withDisks(ids, disk.Faulty.FailSyncs, func() { time.Sleep(outlasting) })
		return
	}
	began := time.Now()
	r.withDisks(ids, disk.Faulty.FailSyncs, func() {
		for _, id := range ids {
			r.awaitEnd(id)
		}
	})
	r.crashed(began, ids, 0)
	r.start(ids...)
}

// nearlyFullDisk leaves the active node too little space for new locks, while its standbys have enough. On a small
// disk the log could then not grow even once.
func (r *run) nearlyFullDisk() { r.fillDisks([]int{r.active}, r.diskSize()/50) }

func (r *run) fullDisk() { r.fillDisks(r.minority(), 0) }

// fillDisks lets another program take the free space for a time. A node in quorum mode may end when its log can't grow.
func (r *run) fillDisks(ids []int, except int) {
	began := time.Now()
	r.withDisks(ids, func(d disk.Faulty) { d.Fill(except) }, func() { time.Sleep(outlasting) })
	time.Sleep(2 * failureTimeout) // a node measures the space once a second
	r.happened(judge.FullDisk, began, ids...)
	for _, id := range ids {
		if r.hasQuorum() && r.endedSaying(id, "no space left on device") {
			r.crashed(began, []int{id}, 0)
			r.start(id)
		}
	}
}

// leak takes locks until the small disks have no room for more. Their nodes are the majority, so all must go on
// running, also when the node with a large disk has got the role.
func (r *run) leak() {
	r.losesMajority = true // no new lock is granted meanwhile
	began := time.Now()
	small := slices.DeleteFunc(r.ids(), func(id int) bool { return r.diskSizeOf(id) > r.diskSize() })
	defer r.happened(judge.FullDisk, began, small...)

	fit := r.diskSize() / 8 / callers.LeakRow
	leak := callers.NewLeak(r.target)
	mustSucceed := func(err error) {
		r.checkRunning(r.ids()...)
		if err != nil {
			r.giveUp(judge.NoProgress, "during a leak: %v", err)
		}
	}
	for range 4 {
		held, err := leak.Fill(r.t.Context(), 3*fit)
		r.note("  %d locks are leaked, and about %d fit", held, fit)
		mustSucceed(err)
		if held >= 3*fit || held < fit/4 {
			r.giveUp(judge.WrongRoom, "%d locks were granted, and about %d fit", held, fit)
		}
		mustSucceed(leak.Renew(r.t.Context()))
	}
	mustSucceed(leak.Release(r.t.Context()))
	time.Sleep(2 * failureTimeout) // a node measures the space once a second
}

// endedSaying reports whether a node has ended for a reason that the fault explains. The node can then be started again.
func (r *run) endedSaying(id int, reason string) bool {
	n := r.Node(id)
	if n.Running() || !n.Said(reason) {
		return false
	}
	r.note("  node %d has ended, and said %q", id, reason)
	r.awaitEnd(id)
	return true
}

// inLogDir runs a script among the files of a node's log. This process must not touch them itself: see disk.Disk.
func (r *run) inLogDir(id int, script string) {
	ok(r.t, execute("sh", "-ec", `cd "$0"; `+script, filepath.Join(r.stateDir(id), "wal")))
}

// damages are scripts for inLogDir.
var damages = []struct{ name, script string }{
	{"has lost the end of its log", `for last in *.wal; do :; done; truncate --size=$(($(stat --format=%s "$last") / 8)) "$last"`},
	{"has zeros in its log", `set -- *.wal; dd if=/dev/zero of="$1" bs=512 seek=1 count=1 conv=notrunc`},
	{"has lost the first file of its log", `set -- *.wal; rm "$1"`},
	{"has lost all files of its log", `rm -- *.wal`},
}

// damagedLog damages the log of a node that is down. The operator discards that log only if the node asks for it.
func (r *run) damagedLog() {
	id := r.minority()[0]
	damage := damages[r.random.IntN(len(damages))]
	r.kill(id)
	r.note("  node %d %s", id, damage.name)
	r.inLogDir(id, damage.script)
	r.launch(id)
	r.until("a node starts, or asks to discard its log", func() error {
		if r.endedSaying(id, "--discard-log") {
			ok(r.t, execute(r.Stiled, r.Node(id).Args("--state-dir", r.stateDir(id), "--discard-log")...))
			r.inLogDir(id, "rm -r discarded-*")
			r.launch(id)
		}
		return r.checkReady(id)
	})
}

// removedLog is a clean-up job that removes the log of a running node. The kill shows that the new files are whole.
func (r *run) removedLog() {
	const noticed = "a file of the log was removed or cut"
	id := r.minority()[0]
	n := r.Node(id)
	before := n.Count(noticed)
	r.inLogDir(id, "rm -- *.wal")
	r.until("a node writes its log again", func() error {
		r.checkRunning(id)
		if n.Count(noticed) == before {
			return errors.New("it has not noticed the loss")
		}
		status, err := n.Status()
		if err == nil && strings.Contains(strings.Join(status.Problems, " "), "is writing it again") {
			return errors.New("it has not finished")
		}
		return err
	})
	r.killed([]int{id}, func() {})
}

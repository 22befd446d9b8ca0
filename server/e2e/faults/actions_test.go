//go:build linux

package faults

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/e2e/faults/internal/disk"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// The steps that faults are made of. Each tells the record what it may cost without a quorum.

// standby chooses a node that is not active.
func (r *run) standby() int {
	standbys := r.except(r.active)
	return standbys[r.random.IntN(len(standbys))]
}

// minority chooses the largest minority of the nodes. Two times in three it has the active node.
func (r *run) minority() []int {
	ids := r.except(r.active)
	r.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	if r.random.IntN(3) > 0 {
		ids[0] = r.active
	}
	ids = ids[:r.plan.Nodes/2]
	r.note("  of the nodes %v; node %d is active", ids, r.active)
	return ids
}

func (r *run) except(ids ...int) []int {
	return slices.DeleteFunc(r.ids(), func(id int) bool { return slices.Contains(ids, id) })
}

// away is a time on either side of the failure timeout.
func (r *run) away() time.Duration { return time.Duration(r.random.Int64N(int64(2 * failureTimeout))) }

func (r *run) launch(ids ...int) {
	for _, id := range ids {
		ok(r.t, r.Node(id).Launch())
	}
}

// start starts nodes, and waits until they listen.
func (r *run) start(ids ...int) {
	r.launch(ids...)
	for _, id := range ids {
		r.until("a node starts", func() error {
			r.checkRunning(id)
			_, err := r.Node(id).Status()
			return err
		})
	}
}

// stop stops nodes gracefully, one after the other.
func (r *run) stop(ids ...int) {
	for _, id := range ids {
		began := time.Now()
		r.Node(id).Terminate()
		status := r.awaitEnd(id)
		r.happened(judge.Stop, began, id)
		if status != 0 {
			r.giveUp(judge.NodeFailed, "node %d has ended with the status %d after SIGTERM", id, status)
		}
	}
}

func (r *run) awaitEnd(id int) (status int) {
	r.until("a node ends", func() (err error) {
		status, err = r.Node(id).Wait(time.Second)
		return err
	})
	return status
}

func (r *run) kill(ids ...int) {
	began := time.Now()
	for _, id := range ids {
		r.Node(id).Kill()
	}
	r.crashed(began, ids, 0)
}

// crashed records a crash, with what it has done to the disks.
func (r *run) crashed(since time.Time, ids []int, ofDisks judge.Event) {
	if r.firstCrash.IsZero() {
		r.firstCrash = since
	}
	events := judge.Crash | judge.Unreplicated | ofDisks
	if len(ids) == r.plan.Nodes {
		events |= judge.Outage
		r.losesMajority = true
	}
	r.happened(events, since, ids...)
}

// pause stops processes for a time, during which the function runs.
func (r *run) pause(ids []int, meanwhile func()) {
	began := r.beginSplit()
	for _, id := range ids {
		r.Node(id).Pause()
	}
	meanwhile()
	for _, id := range ids {
		r.Node(id).Resume()
	}
	r.happened(judge.Pause, began)
	r.happened(judge.Unreplicated, began, ids...) // their last lines are written only now
}

// cutLinks runs a function that breaks links between the nodes, and heals them afterwards.
func (r *run) cutLinks(cut func()) {
	r.beginSplit()
	cut()
	r.Net.Heal()
}

// beginSplit is called before nodes lose each other. Within a failure timeout they must notice that,
// and mark what they record as uncertain.
func (r *run) beginSplit() time.Time {
	r.splits = true
	now := time.Now()
	r.record.AddWindow(judge.Window{Event: judge.Unreplicated, From: now, To: now.Add(failureTimeout), Nodes: r.ids()})
	return now
}

// moment chooses the change of a disk before which the power fails.
type moment func(disk.Change) bool

// afterChanges is the moment after so many changes, counted from the first one that begins the count.
func afterChanges(count int, begins func(disk.Change) bool) moment {
	seen := 0
	return func(c disk.Change) bool {
		if seen > 0 || begins(c) {
			seen++
		}
		return seen > count
	}
}

// beforeSync is the moment before a sync, after so many others.
func beforeSync(count int) moment {
	seen := 0
	return func(c disk.Change) bool {
		if c.Op == "sync" {
			seen++
		}
		return seen > count
	}
}

func anyChange(disk.Change) bool { return true }

func newFile(c disk.Change) bool { return c.Op == "create" }

// cutPower cuts the power of nodes, at a moment of the first one's disk or else after a time. Their
// peers and clients get no reset, as they would from the kernel of a killed process.
func (r *run) cutPower(ids []int, at moment, within time.Duration, loss disk.Loss) {
	select {
	case <-r.disks[ids[0]].FailBefore(at):
	case <-time.After(within):
	}
	began := time.Now()
	for _, id := range ids {
		r.disks[id].Fail()
	}
	r.Net.Partition(ids, append(r.ids(), rig.Clients))
	for _, id := range ids {
		r.Net.Silence(id)
		r.Node(id).Signal(syscall.SIGKILL)
	}
	for _, id := range ids {
		// How many random numbers a disk needs depends on timing, which must not change later choices.
		ok(r.t, r.disks[id].Reboot(loss, rand.New(rand.NewPCG(r.random.Uint64(), 0))))
		r.awaitEnd(id)
	}
	r.crashed(began, ids, judge.PowerCut)
	r.note("  the nodes %v have lost power, and of what was not synced: %s", ids, loss)
}

func (r *run) anyLoss() disk.Loss {
	losses := r.Disk.Losses()
	return losses[r.random.IntN(len(losses))]
}

// adminCommand is stile, for the admin port of one node.
func (r *run) adminCommand(id int, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	r.t.Cleanup(cancel)
	args = append(args, "--admin=http://"+r.Node(id).Admin, "--admin-secret-file="+r.secretPath("admin"))
	return exec.CommandContext(ctx, r.Stile, args...)
}

// askHandoff starts stile handoff, and returns a function that waits for its end.
func (r *run) askHandoff(successor int) (wait func() error) {
	r.note("  from node %d to node %d", r.active, successor)
	cmd := r.adminCommand(r.active, "handoff", fmt.Sprint(successor-1)) // the nodes count from 0
	ended := make(chan error, 1)
	go func() {
		output, err := cmd.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(output))
		}
		ended <- err
	}()
	return func() error { return <-ended }
}

package sim

import (
	"bytes"
	"cmp"
	"flag"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	runs      = flag.Int("runs", 100, "how many seeds TestSimulation runs; the other two run a quarter, and at least 100; it also extends the long runs")
	trace     = flag.Bool("trace", false, "print all that happens in the tests that follow a script")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // a run keeps little, and allocates much
	m.Run()
}

// TestSimulation runs many clusters with priority failover. See cmd/stile-sim for more of them, and for
// one alone.
func TestSimulation(t *testing.T) {
	simulate(t, Options{Mode: "priority"}, *runs, 2000,
		"this node is active: no other node was active, and this node had the highest priority of the eligible nodes",
		"this node is active: the active node handed off its role",
		"this node is no longer active: a node of higher priority is back",
		"this node is no longer active: it is stopping",
		"this node is no longer active: it can't store an epoch",
		"this node is no longer active: another active has higher priority",
		"this node does not become active: another node is active",
		"this node does not become active: another node has a link to an active",
		"this node does not become active: its epoch can't be stored",
		"not becoming active: an incompatible peer answers and may be active",
		"this node was paused",
		"stored a new epoch for fencing tokens: another node knows a higher epoch",
		"stored a new epoch for fencing tokens: the next epoch is always reserved in advance",
		"stored a new epoch for fencing tokens: a node has joined without an epoch file, which is normal at its first start",
		"merged another active node's lock table", "merge interrupted", "merged a standby's lock table",
		"this node is no longer active: it keeps stalling or losing its links", "outages by a sick node",
		"sleepers", "confirmed grants checked", "copies dropped: the other side granted the key",
		"streams, from the fork point", "streams, tail", "streams, snapshot",
		"fetching the changes that this node lacks before it becomes active",
		"standby no longer in sync",
		"standby in sync",
		"requests held", "grants undone whose answer was held",
		"sessions reset with answers held",
		"answers: superseded", "answers: spent", "answers: no-active", "answers: stopping",
		"stale writes refused", "tables compared", "locks broken",
		"ages checked", "ages checked that are from an earlier term",
		"values checked after a promotion or merge", "keeps of a record refused", "records beyond max-lease", "endings marked as uncertain",
		"lists changed", "kept nodes forgotten", "removed nodes back",
		"this node is no longer active: its disk is full or doesn't work", "waiting for a peer that may have locks which this node lacks",
		"releases answered before the flush", "grants that a later answer has passed",
		"steps of the table's files interrupted", "writes to a full disk",
		"leases checked after a downtime", "restored tables merged because of a gap", "takeovers that must not wait",
		"confirmed changes lost: "+splitBrain, "confirmed changes lost: "+allGone, "confirmed changes lost: "+newCluster,
	)
}

func TestSimulationOfQuorum(t *testing.T) {
	simulate(t, Options{Mode: "quorum"}, max(100, *runs/4), 500,
		"this node is no longer active: it handed off the role, because this node stops",
		"this node is no longer active: it handed off the role, because its disk is too full",
		"this node is no longer active: it handed off the role, because an operator asked for it",
		"this node is no longer active: it handed off the role, because a node of higher priority is back",
		"this node is no longer active: it reaches no majority",
		"this node is no longer active: it can't write its state directory",
		"this node is no longer active: its changes reach no majority, although heartbeats do",
		"adding a member", "discarded an outdated log", "writing the log again", "compactions", "reads of the log", "cluster version raised",
		"disks replaced", "disks restored", "ends of logs lost", "disk: a write of the log failed", "crashes after a vote",
		"sessions reset for lack of a majority", "grants undone whose answer was held", "tokens run out: next epoch wanted",
		"shares checked in quorum mode", "acquires cancelled", "turns checked", "locks broken",
		"values checked after a promotion or merge", "keeps of a record refused", "records beyond max-lease", "holders seen by a watcher",
		"endings audited after a step-down", "refusals for lack of space checked",
		"restored tables compared, of a continued snapshot with waiters", "restored tables compared, of a continued snapshot with shares",
		"restored tables compared, of a continued snapshot with records", "restored tables compared, of a continued snapshot with owners",
	)
}

// TestSimulationOfPartitions runs clusters in which nothing fails but links: nothing may be
// lost then.
func TestSimulationOfPartitions(t *testing.T) {
	simulate(t, Options{Partitions: true}, max(100, *runs/4), 100, "tables checked after a partition")
}

// inEveryMode is what must happen with and without a quorum.
var inEveryMode = []string{
	"answers: forbidden", "answers: over-quota", "answers: no-room", "answers: queue-full",
	"deferred acquires resumed", "waiters that return at a limit", "owners checked", "handoffs asked for", "accounts reloaded while the table stands still",
	"leases shortened after an exit", "grants untied", "resumed locks freed after an exit", "renewals refused after a soft break",
	"frozen clients passed over",
}

// simulate runs n seeds. If these are enough, what they are for must happen in them.
func simulate(t *testing.T, o Options, n, enough int, happens ...string) {
	counts, failures := make(map[string]int), 0
	o.Seed = *firstSeed
	runMany(o, n, Run, func(r *Result) bool {
		for what, n := range r.Counts {
			counts[what] += n
		}
		if r.Failure != "" {
			failures++
			t.Error(r)
		}
		return failures < 3
	})
	if !o.Partitions {
		happens = append(happens, inEveryMode...)
	}
	for _, what := range happens {
		if !t.Failed() && n >= enough && counts[what] == 0 {
			t.Errorf("in %d runs it never happens: %s", n, what)
		}
	}
}

// runMany runs n seeds on all processors, as long as the results are wanted.
func runMany(o Options, n int, run func(Options) *Result, wanted func(*Result) bool) {
	var mu sync.Mutex
	var all sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		all.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for n > 0 {
				next := o
				n, o.Seed = n-1, o.Seed+1
				mu.Unlock()
				r := run(next)
				if mu.Lock(); !wanted(r) {
					n = 0
				}
			}
		})
	}
	all.Wait()
}

// TestDeterminism runs the same seeds twice: all that happens must be the
// same.
func TestDeterminism(t *testing.T) {
	for seed := uint64(1); seed <= 30; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			var first, second bytes.Buffer
			a := Run(Options{Seed: seed, Log: &first})
			b := Run(Options{Seed: seed, Log: &second})
			if a.Hash != b.Hash || !bytes.Equal(first.Bytes(), second.Bytes()) {
				t.Fatalf("two runs of seed %d differ", seed)
			}
			// Without a log it is the same run.
			if c := Run(Options{Seed: seed}); c.Events != b.Events || c.Length != b.Length || c.Failure != b.Failure {
				t.Fatalf("seed %d runs otherwise with its log: %v, %v", seed, c, b)
			}
		})
	}
}

// mostMutantRuns is how often a mutant may go unnoticed. Most are noticed in
// the first 25 runs.
const mostMutantRuns = 1000

// focus has the faults that a mutant takes, where it takes special ones, so
// that few runs notice it.
var focus = map[mutant]Options{
	priorityAlone:         {Faults: []string{"quick-restart"}, Mode: "sync", Nodes: 3},
	noWitness:             {Faults: []string{"two-way"}, Nodes: 3},
	agesLost:              {Faults: []string{"stop", "crash"}},
	bufferedGuard:         {Faults: []string{"pause"}, Mode: "sync"},
	pauseUnnoticed:        {Faults: []string{"pause"}, Mode: "sync"},
	wokenPromotes:         {Faults: []string{"pause"}, Mode: "sync"},
	stoppingSuccessor:     {Faults: []string{"stop", "rolling"}},
	incompatibleAreGone:   {Faults: []string{"incompatible"}},
	endedReturns:          {Partitions: true},
	diskFullIgnored:       {Faults: []string{"full"}, Mode: "priority"},
	ownVolumeOnly:         {Faults: []string{"full"}, Nodes: 3},
	returningAtMaxHeld:    {Faults: []string{"stop", "client-reset"}, Mode: "priority"},
	ownerLostAtUndo:       {Faults: []string{"client-reset", "hiccup", "slow-link"}, Mode: "sync"},
	reloadDuringHandoff:   {Faults: []string{"reload"}, Mode: "priority"},
	staleTimeout:          {Faults: []string{"depose"}, Nodes: 3},
	staleWatch:            {Faults: []string{"depose"}, Nodes: 3},
	keepsIdentity:         {Faults: []string{"disk-loss", "isolate"}, Nodes: 3},
	hastyFounding:         {Faults: []string{"disk-loss", "isolate"}, Nodes: 3},
	trustsItsLog:          {Faults: []string{"lost-end"}, Nodes: 3},
	exitEndsRecord:        {Faults: []string{"exit"}},
	exitForgotten:         {Faults: []string{"exit", "crash"}},
	untieNotReplicated:    {Faults: []string{"exit"}},
	partialOffer:          {Faults: []string{"late-network"}},
	greatestPermitsStay:   {Faults: []string{"isolate"}},
	standbyNotMerged:      {Faults: []string{"late-network", "pause"}},
	silenceForgotten:      {Faults: []string{"short-stalls"}, Nodes: 3},
	absenceExtends:        {Faults: []string{"absence"}, Nodes: 3},
	staleTail:             {Faults: []string{"absence"}, Nodes: 3},
	softBrokenIsRenewed:   {Faults: []string{"soft-break"}},
	secondConnectionStays: {Faults: []string{"client-freeze"}},
	tableNotFlushed:       {Faults: []string{"power-cuts"}},
	oldFileRemoved:        {Faults: []string{"shortage"}},
	noWaitForPeers:        {Faults: []string{"crashes"}},
	neverSure:             {Faults: []string{"long-downtime"}},
	hastyComeback:         {Faults: []string{"crash"}, Nodes: 2},
	restoredLeasesRun:     {Faults: []string{"crashes"}},
}

const (
	lostLock    = "has too many holders|before the end of its lease"
	lostOwner   = "has lost its owner"
	lostChange  = "although n. has confirmed that"
	droppedCopy = "No client has ended it"
	tooEarly    = "before the flush|before the write|which is in sync, is at"
	lateLease   = "later than outages and takeovers explain"
)

// harm is what some rules prevent. Their mutants must cause that, and not just any failure.
var harm = map[mutant]string{
	eagerAnswers: lostLock, nothingSynced: lostLock, keepsIdentity: lostLock, hastyFounding: lostLock, trustsItsLog: lostLock,
	voteNotSynced:   "has forgotten its vote",
	staleTimeout:    "answers A with T from an outdated table",
	staleWatch:      "answers W with . from an outdated table",
	recordShortened: "which is a record",

	diskFullIgnored:    "which it must refuse",
	ownVolumeOnly:      "although no majority has room",
	returningOverQuota: "over-quota, and .* had a place already",
	returningAtMaxHeld: "no-room, and .* had a place already",
	ownerLostAtUndo:    lostOwner, ownerLostAtStepDown: lostOwner, ownerLostOnHold: lostOwner,
	reloadDuringHandoff:   "changes a table that must stand still",
	historyBeforeCommit:   "two endings",
	deposedUnmarked:       "as certain",
	exitEndsRecord:        lostLock,
	exitForgotten:         "still tied",
	untieNotReplicated:    "is not that of its active",
	softBrokenIsRenewed:   "after a soft break",
	maxHoldIgnored:        "beyond max-hold",
	secondConnectionStays: "has stalled that key already",
	livelyPassedOver:      "passes over",
	waitersAreOneRow:      "has restored another table",

	tableNotFlushed: lostChange + "|it has lost data", noWaitForPeers: lostChange, hastyComeback: lostChange,
	oldFileRemoved:        "during a shortage",
	answerBeforeFlush:     "before the flush",
	releaseBeforeWrite:    "before the write",
	writeCommits:          "before the flush",
	releaseAtOnce:         "before the write",
	lastWaitCounts:        tooEarly,
	abandonedAnswersLeave: tooEarly,
	passedLeaseWhole:      "too long, if counted from",
	neverSure:             "no node has served",
	restoredLeasesRun:     "the downtime has cost it",

	partialOffer: droppedCopy, standbyNotMerged: droppedCopy, greatestPermitsStay: droppedCopy,
	silenceForgotten: "no node has served",
	absenceExtends:   lateLease, staleTail: lateLease,
}

// TestSimulationNotices breaks one rule after the other from outside the node. Each must be noticed.
func TestSimulationNotices(t *testing.T) {
	for _, name := range Mutants() {
		t.Run(name, func(t *testing.T) { mustNotice(t, mutant(name), "") })
	}
}

// mustNotice runs seeds until one shows the harm that the mutant does.
func mustNotice(t *testing.T, m mutant, mode string) {
	o := focus[m]
	o.Seed = 1
	o.Mutant = string(m)
	o.Mode = cmp.Or(o.Mode, mode)
	harm := regexp.MustCompile(harm[m])
	noticed := false
	runMany(o, mostMutantRuns, run, func(r *Result) bool {
		if first, _, _ := strings.Cut(r.Failure, "\n"); first != "" && harm.MatchString(first) {
			t.Logf("seed %d: %s", r.Seed, first)
			noticed = true
		}
		return !noticed
	})
	if !noticed {
		t.Errorf("not noticed in %d runs", mostMutantRuns)
	}
}

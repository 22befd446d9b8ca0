package quorum

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/quorum/wal/waltest"
)

// This is a cluster in virtual time: real members with real lock tables and real logs, on disks that
// lose what was not synced, and a network that is cut. The same seed gives the same run.

const (
	beat    = 200 * time.Millisecond
	timeout = time.Second
)

type event struct {
	at Time
	f  func()
}

type world struct {
	rng    *rand.Rand
	now    Time
	events []event   // the next one is the last
	out    io.Writer // nil: nothing is logged

	nodes          []*simNode
	blocked        [16][16]bool // from, to
	noData         [16]int      // a bit for each node that the large frames of this one don't reach
	stalled        []func()     // deliveries that wait until the network heals
	slowDisk       Time         // is added to each write
	snapshotAfter  int
	startupTimeout Time // 0: a second
	clients        []*simClient
	faultAt        Time   // of the next fault
	flaky          bool   // nodes also crash when they write and vote
	upgrading      bool   // an old node may start with the new release
	quiet          bool   // clients begin nothing
	mutant         string // the rule that is broken on purpose

	grants  int
	tokens  map[uint64]*simClient
	term    uint64                 // the highest in which a client was answered
	votes   map[uint64]*pb.Message // by identity: the last vote that the member has sent
	highest map[string]uint64      // by key: the greatest token that a client has read
	holders map[string]*hold
	counts  map[string]int
}

// hold is a lock as its client knows it.
type hold struct {
	key    string
	c      *simClient
	token  uint64
	made   Time
	until  Time // the end of the lease, as counted from its grant
	ending bool // the client has sent a release
}

// failed is what a check panics with.
type failed string

func (w *world) fail(format string, args ...any) { panic(failed(fmt.Sprintf(format, args...))) }

func (w *world) logf(format string, args ...any) {
	if w.out != nil {
		fmt.Fprintf(w.out, "%12v "+format+"\n", append([]any{w.now}, args...)...)
	}
}

func (w *world) after(d Time, f func()) {
	// Most events are due soon, so their place is near the end.
	i := len(w.events)
	for i > 0 && w.events[i-1].at <= w.now+d {
		i--
	}
	w.events = slices.Insert(w.events, i, event{w.now + d, f})
}

func (w *world) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

func (w *world) between(a, b Time) Time { return a + Time(w.rng.Int64N(int64(b-a))) }

func (w *world) run(d Time) {
	end := w.now + d
	for len(w.events) > 0 && w.events[len(w.events)-1].at <= end {
		e := w.events[len(w.events)-1]
		w.events = w.events[:len(w.events)-1]
		w.now = e.at
		e.f()
	}
	w.now = end
}

// until runs the cluster until the condition holds, for 30 s at most.
func (w *world) until(what string, holds func() bool) {
	for end := w.now + 30*time.Second; !holds(); w.run(beat / 4) {
		if w.now > end {
			w.fail("timed out waiting until %s", what)
		}
	}
}

func newWorld(seed uint64, nodes int) *world {
	w := &world{
		rng: rand.New(rand.NewPCG(seed, 2)), now: time.Hour, tokens: map[uint64]*simClient{}, votes: map[uint64]*pb.Message{},
		highest: map[string]uint64{}, holders: map[string]*hold{}, counts: map[string]int{}, snapshotAfter: 4 << 10,
	}
	for i := range nodes {
		w.nodes = append(w.nodes, &simNode{w: w, id: i, disk: waltest.New()})
	}
	return w
}

func (w *world) startAll(clients int) {
	for _, n := range w.nodes {
		late := 100 * time.Millisecond
		if w.oneIn(10) {
			late = 3 * time.Second
		}
		n.startAfter(w.between(0, late))
	}
	for i := range clients {
		c := &simClient{w: w, id: i, node: w.rng.IntN(len(w.nodes))}
		w.clients = append(w.clients, c)
	}
	for _, c := range w.clients {
		w.after(w.between(0, 100*time.Millisecond), c.begin)
	}
}

func (w *world) active() *proc {
	for _, n := range w.nodes {
		if n.p != nil && n.p.mode == contract.Serve {
			return n.p
		}
	}
	return nil
}

func (p *proc) digest() string {
	var lines []string
	for _, sh := range p.shards {
		lines = append(lines, strings.Split(string(sh.Shard.Digest(nil)), "\n")...)
	}
	sort.Strings(lines)
	return strings.Join(lines, "\n")
}

// whole reports whether all nodes run, and have on their disks that all are members. Then one may lose its disk.
func (w *world) whole() bool {
	for _, n := range w.nodes {
		if n.p == nil {
			return false
		}
		conf := n.p.member.conf
		if n.p.member.disk.busy {
			conf = n.p.synced
		}
		missing := func(o *simNode) bool { return o.p == nil || !slices.Contains(conf.GetVoters(), o.p.member.id) }
		if len(conf.GetVotersOutgoing()) > 0 || slices.ContainsFunc(w.nodes, missing) {
			return false
		}
	}
	return w.active() != nil
}

// calm reports whether the cluster is whole, and all nodes follow the active one.
func (w *world) calm() bool {
	return w.whole() && !slices.ContainsFunc(w.nodes, func(n *simNode) bool {
		m := n.p.member
		return n.p.paused || n.logHangs > w.now || m.stopping || !m.upToDate() || m.term != w.active().member.term
	})
}

// settle ends all faults, and checks that the cluster recovers.
func (w *world) settle() {
	w.flaky, w.quiet = false, true
	w.heal()
	w.healData()
	w.until("all clients have their answers", func() bool {
		return !slices.ContainsFunc(w.clients, func(c *simClient) bool { return c.busy })
	})
	for _, n := range w.nodes {
		if n.p != nil {
			w.run(max(0, n.p.member.progress.asideUntil-w.now))
		}
	}
	w.until("the first node is active, and all nodes are members with its lock table", func() bool {
		if !w.calm() || w.active().id != 0 {
			return false
		}
		want := w.active().digest()
		return !slices.ContainsFunc(w.nodes[1:], func(n *simNode) bool { return n.p.digest() != want })
	})
	w.until("the cluster version is that of the oldest node", func() bool {
		want := slices.MinFunc(w.nodes, func(a, b *simNode) int { return a.speaks() - b.speaks() }).speaks()
		return !slices.ContainsFunc(w.nodes, func(n *simNode) bool { return n.p == nil || n.p.member.Version() != want })
	})
}

// The rules that TestSimulationNotices breaks.
const (
	answersDontWait = "answers don't wait"
	nothingSynced   = "nothing is synced"
	keepsIdentity   = "a wiped voter keeps its identity"
	voteNotSynced   = "a vote is not synced"
	staleAnswers    = "a stale leader answers T"
	hastyFounding   = "founding without everybody"
	trustsItsLog    = "a log without its end passes for whole"
)

var (
	firstSeed = flag.Uint64("seed", 0, "first seed of TestSimulation")
	runs      = flag.Uint64("runs", 100, "number of seeds in TestSimulation")
	faults    = flag.Int("faults", 20, "number of faults for each seed")
)

// simulate runs a cluster with faults, and returns what was wrong.
func simulate(seed uint64, mutant string, out io.Writer) (w *world, err error) {
	w = newWorld(seed, []int{3, 3, 5, 1, 2}[seed%5])
	w.out, w.mutant, w.flaky = out, mutant, true
	w.snapshotAfter = 2048 << w.rng.IntN(4)
	if w.oneIn(10) {
		w.slowDisk = w.between(0, 100*time.Millisecond)
	}
	if w.oneIn(3) {
		w.nodes[0].failureTimeout = 3 * timeout // it stays active beside its successor
	}
	w.upgrading = w.oneIn(3)
	for _, n := range w.nodes {
		n.old = w.upgrading
	}
	defer func() {
		if e := recover(); e != nil {
			if _, ok := e.(failed); !ok {
				e = fmt.Sprintf("panic: %v\n%s", e, debug.Stack())
			}
			err = fmt.Errorf("seed %d, at %v: %v", seed, w.now, e)
		}
	}()
	w.startAll(1 + w.rng.IntN(8))
	for range *faults {
		if !w.oneIn(3) { // else the fault may hit the founding, or the recovery from the last fault
			w.until("a node is active", func() bool { return w.active() != nil })
		}
		w.awaitFault()
		w.fault()
	}
	w.awaitFault()
	w.settle()
	return w, nil
}

func TestSimulation(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // a run keeps little, and allocates much
	counts := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		var out io.Writer
		if *runs == 1 {
			out = os.Stdout
		}
		w, err := simulate(seed, "", out)
		if err != nil {
			t.Errorf("%v\nfor its trace: -seed %d -runs 1 -faults %d", err, seed, *faults)
		}
		counts["grants"] += w.grants
		for what, n := range w.counts {
			counts[what] += n
		}
	}
	t.Log(counts)
}

// TestSimulationNotices breaks rules on purpose. Each must cause the harm that the rule prevents.
func TestSimulationNotices(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	const lostLock = "has two holders|before the end of its lease"
	for mutant, harm := range map[string]string{
		answersDontWait: lostLock,
		nothingSynced:   lostLock,
		keepsIdentity:   lostLock,
		hastyFounding:   lostLock,
		trustsItsLog:    lostLock,
		voteNotSynced:   "has forgotten its vote",
		staleAnswers:    "answers T from an outdated table",
	} {
		t.Run(mutant, func(t *testing.T) {
			for seed := range uint64(1000) {
				if _, err := simulate(seed, mutant, nil); err != nil && regexp.MustCompile(harm).MatchString(err.Error()) {
					t.Log(err)
					return
				}
			}
			t.Errorf("no run has failed with %q", harm)
		})
	}
}

package quorum

import (
	"container/heap"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/quorum/wal/waltest"
)

// This is a cluster in virtual time: real members with real lock tables and real logs, on disks that
// lose what was not synced, and a network that is cut. The same seed gives the same run.

const (
	beat    = 200 * time.Millisecond
	timeout = time.Second
)

type event struct {
	at  Time
	seq int
	f   func()
}

type events []event

func (q events) Len() int { return len(q) }
func (q events) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q events) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *events) Push(e any)   { *q = append(*q, e.(event)) }
func (q *events) Pop() any {
	e := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return e
}

type world struct {
	rng    *rand.Rand
	now    Time
	events events
	seq    int
	out    io.Writer // nil: nothing is logged

	nodes         []*simNode
	blocked       map[[2]int]bool // directions
	snapshotAfter int
	clients       []*simClient
	quiet         bool   // no new faults, and clients begin nothing
	mutant        string // the rule that is broken on purpose

	grants  int
	tokens  map[uint64]string
	highest map[string]uint64 // by key: the greatest token that a client has read
	holders map[string]*hold
	counts  map[string]int
}

// hold is a lock as its client knows it.
type hold struct {
	key    string
	c      *simClient
	token  uint64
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
	w.seq++
	heap.Push(&w.events, event{w.now + d, w.seq, f})
}

func (w *world) between(a, b Time) Time { return a + Time(w.rng.Int64N(int64(b-a))) }

func (w *world) run(d Time) {
	end := w.now + d
	for len(w.events) > 0 && w.events[0].at <= end {
		e := heap.Pop(&w.events).(event)
		w.now = e.at
		e.f()
	}
	w.now = end
}

func newWorld(seed uint64, nodes int) *world {
	w := &world{
		rng: rand.New(rand.NewPCG(seed, 2)), now: time.Hour, blocked: map[[2]int]bool{}, tokens: map[uint64]string{},
		highest: map[string]uint64{}, holders: map[string]*hold{}, counts: map[string]int{}, snapshotAfter: 4 << 10,
	}
	for i := range nodes {
		w.nodes = append(w.nodes, &simNode{w: w, id: i, disk: waltest.New()})
	}
	return w
}

func (w *world) startAll(clients int) {
	for _, n := range w.nodes {
		w.after(w.between(0, 100*time.Millisecond), n.start)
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
		if n.p != nil && n.p.mode == cluster.Serve {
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

// whole reports whether all nodes run and are members: then one may lose its disk.
func (w *world) whole() bool {
	a := w.active()
	if a == nil || len(w.nodes) < 3 || len(a.member.conf.GetVotersOutgoing()) > 0 {
		return false
	}
	for _, n := range w.nodes {
		if n.p == nil || !slices.Contains(a.member.conf.GetVoters(), n.p.member.id) {
			return false
		}
	}
	return true
}

// fault lets something go wrong.
func (w *world) fault() {
	if w.quiet {
		return
	}
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	back := w.between(10*time.Millisecond, 3*time.Second)
	revive := func(n *simNode) {
		w.after(back, func() {
			if n.p == nil {
				n.start()
			}
		})
	}
	switch kind := w.rng.IntN(10); {
	case kind == 8 && w.whole():
		w.logf("n%d loses its disk", n.id)
		w.counts["lost disks"]++
		n.p.kill(true)
		n.disk = waltest.New()
		revive(n)
	case kind <= 1 && n.p != nil:
		n.p.kill(kind == 0)
		revive(n)
	case kind == 2 && n.p != nil:
		w.logf("n%d is told to stop", n.id)
		p := n.p
		p.deliver(func() { p.member.Stop(w.now) })
		w.after(6*time.Second, func() { revive(n) })
	case kind == 3:
		for _, n := range w.nodes {
			if n.p != nil {
				n.p.kill(true)
			}
			revive(n)
		}
	case kind == 4 && n.p != nil:
		n.p.pause(w.between(10*time.Millisecond, 3*time.Second))
	default:
		side := w.rng.IntN(1 << len(w.nodes))
		oneWay := w.rng.IntN(2) == 0
		w.logf("cut: side %b, one way: %t", side, oneWay)
		for a := range w.nodes {
			for b := range w.nodes {
				if side>>a&1 == 1 && side>>b&1 == 0 {
					w.blocked[[2]int{a, b}] = true
					if !oneWay {
						w.blocked[[2]int{b, a}] = true
					}
				}
			}
		}
		w.after(back, func() { clear(w.blocked) })
	}
	w.after(w.between(100*time.Millisecond, 4*time.Second), w.fault)
}

// simulate runs a cluster with faults, and returns what was wrong.
func simulate(seed uint64, mutant string, out io.Writer) (w *world, err error) {
	w = newWorld(seed, []int{3, 3, 5, 1, 2}[seed%5])
	w.out, w.mutant = out, mutant
	for _, n := range w.nodes {
		n.disk.Forget = mutant == "nothing is synced"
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
	w.run(2 * time.Second)
	if w.active() == nil {
		w.fail("no node is active after the start")
	}
	w.after(0, w.fault)
	w.run(40 * time.Second)
	w.quiet = true
	clear(w.blocked)
	w.run(30 * time.Second)
	a := w.active()
	if a == nil || a.id != 0 {
		w.fail("the first node is not active in the end")
	}
	if len(w.nodes) > 2 && !w.whole() {
		w.fail("not every node is a member in the end")
	}
	for _, n := range w.nodes {
		if n.p == nil {
			w.fail("n%d does not run in the end", n.id)
		}
		if got, want := n.p.digest(), a.digest(); got != want {
			w.fail("n%d has another table than the active node:\n%s\nwant\n%s", n.id, got, want)
		}
	}
	for _, c := range w.clients {
		if c.hold != nil && !c.hold.ending {
			w.fail("c%d does not get an answer", c.id)
		}
	}
	return w, nil
}

func TestSimulation(t *testing.T) {
	seeds := uint64(40)
	if n, err := strconv.ParseUint(os.Getenv("QUORUM_SEEDS"), 10, 64); err == nil {
		seeds = n
	}
	counts := map[string]int{}
	for seed := range seeds {
		w, err := simulate(seed, "", nil)
		if err != nil {
			simulate(seed, "", os.Stdout)
			t.Fatal(err)
		}
		counts["grants"] += w.grants
		for what, n := range w.counts {
			counts[what] += n
		}
	}
	t.Log(counts)
}

// TestSimulationNotices breaks rules on purpose, to prove that the checks notice.
func TestSimulationNotices(t *testing.T) {
	for _, mutant := range []string{"answers don't wait", "nothing is synced", "a wiped member keeps its identity"} {
		t.Run(mutant, func(t *testing.T) {
			for seed := range uint64(100) {
				if _, err := simulate(seed, mutant, nil); err != nil {
					t.Log(err)
					return
				}
			}
			t.Error("no run has failed")
		})
	}
}

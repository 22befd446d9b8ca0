package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/internal/stalled"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// scenario is all the state of one scenario.
type scenario struct {
	w *suite.World
	t *target
	c *rig.Cluster

	size   int            // of the cluster, if it is not the usual one
	names  map[string]int // "one" to the id of the node
	active int            // the id of the node that serves, as far as was seen; 0: none yet
	paused map[int]bool
	event  moment        // the newest thing that was done to a node or the network
	outage time.Duration // from then until a node was seen to serve

	conns  map[place]*conn
	asks   map[ask]moment
	held   map[ask]held
	many   map[string][]held // the keys of takeMany, by client
	probes int

	askedApart bool // both sides of a partition may have granted a key

	mu     sync.Mutex
	grants []rig.Grant // all grants, except those of polls and load

	polls *polls
	load  *load
}

// moment is when the suite did something: from just before to just after.
type moment struct{ before, after time.Duration }

// order are the names of the nodes in the feature files.
var order = []string{"one", "two", "three"}

// label is what a node is called in reports.
func (s *scenario) label(id int) string {
	for name, n := range s.names {
		if n == id {
			return "node " + name
		}
	}
	return fmt.Sprintf("node %d", id)
}

// node finds a node by what a step calls it.
func (s *scenario) node(text string) (*rig.Node, error) {
	if s.c == nil {
		return nil, fmt.Errorf("there is no cluster yet")
	}
	id := s.active
	if name, ok := strings.CutPrefix(text, "node "); ok {
		id = s.names[name]
	}
	if id == 0 {
		return nil, fmt.Errorf("it is not known which node %q is", text)
	}
	return s.c.Node(id), nil
}

// labelOf is the node with an address, as clients know it.
func (s *scenario) labelOf(addr string) string {
	for _, n := range s.c.Nodes() {
		if n.Advertise == addr {
			return s.label(n.ID)
		}
	}
	return addr
}

// open chooses the addresses of the scenario's cluster, whose nodes have their
// names by their place in the list until it is known which one serves.
func (s *scenario) open() error {
	c, err := s.t.open(strings.ReplaceAll(strings.Trim(s.w.Prefix, "/"), "/", "-"), cmp.Or(s.size, nodes))
	if err != nil {
		return s.w.NotJudged("%v", err)
	}
	s.c = c
	s.w.Cleanup(func(context.Context) {
		s.t.keepLogs(c, s.w.Scenario.ID)
		c.Close()
	})
	for i, name := range order[:len(c.Nodes())] {
		s.names[name] = i + 1
		s.w.Note("", "node %d listens on %s and is known as %s", i+1, c.Node(i+1).Listen, c.Node(i+1).Advertise)
	}
	return nil
}

// startAtOnce starts all nodes and waits until they listen.
func (s *scenario) startAtOnce() error {
	if err := s.open(); err != nil {
		return err
	}
	return s.startAll()
}

func (s *scenario) startAll() error {
	s.event.before = s.w.Now()
	for _, n := range s.c.Nodes() {
		if err := s.launch(n); err != nil {
			return err
		}
	}
	s.event.after = s.w.Now()
	for _, n := range s.c.Nodes() {
		if err := s.listens(n); err != nil {
			return err
		}
	}
	return nil
}

func (s *scenario) launch(n *rig.Node) error {
	s.w.Note("", "%s is started", s.label(n.ID))
	if err := n.Launch(); err != nil {
		return s.w.NotJudged("%s can't be started: %v", s.label(n.ID), err)
	}
	return nil
}

func (s *scenario) listens(n *rig.Node) error {
	if err := n.WaitListens(s.t.StartWithin); err != nil {
		return s.w.Fail(s.label(n.ID)+" to listen after its start", err.Error())
	}
	return nil
}

// serves starts a cluster, and waits until one node serves and the others
// redirect to it: that one is node one from now on.
func (s *scenario) serves() error {
	if err := s.open(); err != nil {
		return err
	}
	// Start the nodes in order. Otherwise a failback could happen in the middle of the
	// scenario.
	for _, n := range s.c.Nodes() {
		if err := s.launch(n); err != nil {
			return err
		}
		if err := s.listens(n); err != nil {
			return err
		}
	}
	if err := s.find(s.t.StartWithin); err != nil {
		return err
	}
	if first := s.c.Node(1); s.active != first.ID {
		if _, err := s.becomes(first, suite.Settled); err != nil {
			return err
		}
		// A cluster that ignores priority keeps another node active.
		if err := s.find(s.t.StartWithin); err != nil {
			return err
		}
	}
	if err := s.follow(s.t.StartWithin); err != nil {
		return err
	}
	s.names["one"] = s.active
	others := []string{"two", "three"}
	for _, n := range s.c.Nodes() {
		if n.ID != s.active {
			s.names[others[0]] = n.ID
			others = others[1:]
		}
	}
	s.w.Note("", "node %d serves, and is called one", s.active)
	return s.w.Sleep(suite.Joined)
}

func (s *scenario) twoServe() error {
	s.size = 2
	return s.serves()
}

// alive are the nodes that run and are not paused.
func (s *scenario) alive() (list []*rig.Node) {
	for _, n := range s.c.Nodes() {
		if n.Running() && !s.paused[n.ID] {
			list = append(list, n)
		}
	}
	return list
}

// find waits until a node grants, and records it as active. It asks all live nodes
// concurrently, because a node may hold requests.
func (s *scenario) find(limit time.Duration) error {
	type found struct {
		id  int
		at  time.Duration
		err error
	}
	list := s.alive()
	results := make(chan found, len(list))
	done := make(chan struct{})
	var last [nodes + 1]string
	for _, n := range list {
		s.probes++
		probe := &probe{s: s, n: n, key: fmt.Sprintf("find/%d/%d", n.ID, s.probes), pause: suite.ProbeEvery, done: done}
		go func() {
			at, err := probe.untilGranted(limit)
			last[n.ID] = probe.last
			results <- found{n.ID, at, err}
		}()
	}
	var first *found
	for range list {
		r := <-results
		if r.err == nil && r.at > 0 && first == nil {
			first = &r
			close(done)
		}
	}
	if s.w.Context().Err() != nil {
		return s.w.Stopped()
	}
	if first == nil {
		close(done)
		var seen []string
		for _, n := range list {
			seen = append(seen, fmt.Sprintf("%s: %s", s.label(n.ID), last[n.ID]))
		}
		return s.w.Fail(fmt.Sprintf("a live node to grant a free key within %v", limit), "none did; last seen: "+strings.Join(seen, "; "))
	}
	s.active, s.outage = first.id, first.at-s.event.before
	s.w.Note("", "%s serves, %.3f s after the last event", s.label(first.id), s.outage.Seconds())
	return nil
}

// follow waits until the others redirect to the active.
func (s *scenario) follow(limit time.Duration) error {
	end := s.w.Now() + limit
	want := s.c.Node(s.active).Advertise
	for _, n := range s.alive() {
		if n.ID == s.active {
			continue
		}
		for {
			a, err := s.t.ask(n.Advertise, "A "+s.w.Key("follow")+" -1 1", max(end-s.w.Now(), suite.AtOnce))
			if err == nil && a.Op == 'M' && a.Addr == want {
				break
			}
			if s.tookBack() {
				return s.follow(limit)
			}
			if s.w.Now() > end {
				seen := a.Text
				if err != nil {
					seen = err.Error()
				}
				return s.w.Fail(fmt.Sprintf("%s to redirect to %s, which serves, within %v", s.label(n.ID), s.label(s.active), limit), seen)
			}
			if err := s.w.Sleep(suite.ProbeEvery); err != nil {
				return err
			}
		}
	}
	return nil
}

// within fails unless a node serves within the failover time after the last event.
func (s *scenario) within() error {
	return s.find(s.event.before + s.t.FailoverWithin - s.w.Now())
}

func (s *scenario) isActive(what string) error {
	n, err := s.node(what)
	if err != nil {
		return err
	}
	return s.w.Expect(n.ID == s.active, what+" to be the one that serves", s.label(s.active)+" serves")
}

// becomes waits until n serves, and returns "". After the limit it returns the
// last answer.
func (s *scenario) becomes(n *rig.Node, limit time.Duration) (string, error) {
	s.probes++
	probe := &probe{s: s, n: n, key: fmt.Sprintf("becomes/%d", s.probes), pause: suite.ProbeEvery}
	at, err := probe.untilGranted(limit)
	if err != nil || at == 0 {
		return probe.last, err
	}
	s.active = n.ID
	return "", nil
}

// refuses waits until a node says that nobody serves. It must not grant anything before that either.
func (s *scenario) refuses(what string) error {
	n, err := s.node(what)
	if err != nil {
		return err
	}
	expected := fmt.Sprintf("%s to grant nothing, and to answer no-active within %v", what, suite.Settled)
	for end := s.w.Now() + suite.Settled; ; {
		s.probes++
		a, err := s.t.ask(n.Advertise, fmt.Sprintf("A %s -1 1", s.w.Key(fmt.Sprintf("refuses/%d", s.probes))), suite.Answer)
		seen := a.Text
		if err != nil {
			seen = err.Error() // it may end connections whose requests it can't confirm
		}
		switch {
		case err == nil && a.Op == 'A':
			return s.w.Fail(expected, seen)
		case err == nil && a.Code == protocol.CodeNoActive.String():
			s.w.Note("", "%s answers %s", s.label(n.ID), a.Text)
			return nil
		case s.w.Now() > end:
			return s.w.Fail(expected, seen)
		}
		if err := s.w.Sleep(suite.ProbeEvery); err != nil {
			return err
		}
	}
}

func (s *scenario) takesBack(what string) error {
	n, err := s.node(what)
	if err != nil {
		return err
	}
	last, err := s.becomes(n, suite.TakenBack)
	if err != nil {
		return err
	}
	return s.w.Expect(last == "", fmt.Sprintf("%s to serve within %v", what, suite.TakenBack), "it does not; last seen: "+last)
}

// do kills, stops, pauses, resumes or starts a node.
func (s *scenario) do(what, how string) error {
	n, err := s.node(what)
	if err != nil {
		return err
	}
	if how != "started" && !n.Running() {
		return s.w.Fail(what+" to run until it is "+how, "its process has ended by itself; the end of what it wrote:\n"+n.Tail(10))
	}
	s.event.before = s.w.Now()
	if how != "started" {
		s.w.Note("", "%s is %s", s.label(n.ID), how)
	}
	switch how {
	case "killed":
		n.Kill()
		s.forget(n)
	case "asked to stop":
		n.Terminate()
	case "interrupted with Ctrl+C":
		n.Signal(os.Interrupt)
	case "paused":
		n.Pause()
		s.paused[n.ID] = true
	case "resumed":
		n.Resume()
		delete(s.paused, n.ID)
	case "started", "killed and started at once":
		if n.Running() {
			n.Kill()
			s.forget(n)
		}
		if err := s.launch(n); err != nil {
			return err
		}
		s.event.after = s.w.Now()
		return s.listens(n)
	}
	s.event.after = s.w.Now()
	return nil
}

func (s *scenario) killAll() error {
	s.event.before = s.w.Now()
	// Kill the active node last, so that no other takes over.
	list := s.alive()
	slices.SortStableFunc(list, func(a, b *rig.Node) int {
		switch {
		case a.ID == s.active:
			return 1
		case b.ID == s.active:
			return -1
		}
		return 0
	})
	for _, n := range list {
		s.w.Note("", "%s is killed", s.label(n.ID))
		n.Kill()
		s.forget(n)
	}
	s.event.after = s.w.Now()
	return nil
}

// forget drops the connections to a dead node, so that clients reconnect.
func (s *scenario) forget(n *rig.Node) {
	for p := range s.conns {
		if p.node == n.ID {
			delete(s.conns, p)
		}
	}
}

func (s *scenario) ends(what string) error {
	n, err := s.node(what)
	if err != nil {
		return err
	}
	if _, err := n.Wait(suite.Stopped); err != nil {
		return stalled.Overdue(suite.Stopped, s.w.Fail(fmt.Sprintf("%s to end within %v of the signal", what, suite.Stopped), err.Error()))
	}
	s.forget(n)
	return nil
}

// cut cuts the network in one of its ways.
func (s *scenario) cut(from, how, to string) error {
	a, err := s.node("node " + from)
	if err != nil {
		return err
	}
	var others []int
	for _, name := range strings.Split(to, " and ") {
		n, err := s.node("node " + name)
		if err != nil {
			return err
		}
		others = append(others, n.ID)
	}
	s.event.before = s.w.Now()
	s.w.Note("", "node %s %s node %s", from, how, to)
	switch how {
	case "is cut off from":
		s.c.Net.Partition([]int{a.ID}, others)
	case "can't reach":
		s.c.Net.CutOneWay(a.ID, others[0])
	case "is reset by":
		s.c.Net.Refuse(a.ID, others[0])
	}
	s.event.after = s.w.Now()
	return nil
}

func (s *scenario) cutOff(from, to string) error { return s.cut(from, "is cut off from", to) }

func (s *scenario) heal() error {
	s.event.before = s.w.Now()
	s.w.Note("", "the partition is healed")
	s.c.Net.Heal()
	s.event.after = s.w.Now()
	return nil
}

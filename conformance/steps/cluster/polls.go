package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/history"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// polls continuously acquire distinct keys at all nodes.
type polls struct {
	s    *scenario
	stop chan struct{}
	wg   sync.WaitGroup

	mu     sync.Mutex
	grants []rig.Grant
	selves []string       // redirects of a node to itself
	word   map[int]string // what a node says at present
	moved  map[int]string // the first redirect of each node
}

// poll starts the polls.
func (s *scenario) poll() error {
	if s.polls != nil {
		return nil
	}
	p := &polls{s: s, stop: make(chan struct{}), word: map[int]string{}, moved: map[int]string{}}
	s.polls = p
	for _, n := range s.c.Nodes() {
		p.wg.Go(func() { p.ask(n) })
	}
	s.w.Note("", "all nodes are asked every %v from now on", suite.PollEvery)
	s.w.Cleanup(func(context.Context) {
		close(p.stop)
		p.wg.Wait()
	})
	return nil
}

func (p *polls) ask(n *rig.Node) {
	var d *raw
	defer func() {
		if d != nil {
			d.Close()
		}
	}()
	for i := 0; ; i++ {
		select {
		case <-p.stop:
			return
		case <-time.After(suite.PollEvery):
		}
		if d == nil {
			var err error
			if d, err = p.s.t.dial(n.Advertise, suite.Held); err != nil {
				d = nil
				p.says(n, "can't be reached")
				continue
			}
			go func(d *raw) {
				<-p.stop
				d.Close()
			}(d)
		}
		key := p.s.w.Key(fmt.Sprintf("poll/%d/%d", n.ID, i)) // a release that is lost must not matter
		sent := time.Now()
		a, err := d.ask("A "+key+" -1 1", suite.Answer)
		if err != nil {
			d.Close()
			d = nil
			p.says(n, "does not answer: "+err.Error())
			continue
		}
		switch a.Op {
		case 'A':
			p.mu.Lock()
			p.grants = append(p.grants, rig.Grant{Node: n.ID, Key: key, Token: a.Token, Sent: sent, At: time.Now()})
			p.mu.Unlock()
			p.says(n, "grants")
			d.ask(fmt.Sprintf("R %s %d", key, a.Token), suite.Answer)
		case 'M':
			seen := fmt.Sprintf("%s at %.3f s: %s", p.s.label(n.ID), p.s.w.Now().Seconds(), a.Text)
			p.mu.Lock()
			p.moved[n.ID] = cmp.Or(p.moved[n.ID], seen)
			if a.Addr == n.Advertise {
				p.selves = append(p.selves, seen)
			}
			p.mu.Unlock()
			p.says(n, "redirects to "+p.s.labelOf(a.Addr))
		default:
			p.says(n, "answers "+strings.Join(slices.DeleteFunc([]string{string(rune(a.Op)), a.Code}, func(s string) bool { return s == "" }), " "))
		}
	}
}

// says notes a change.
func (p *polls) says(n *rig.Node, word string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.word[n.ID] != word {
		p.word[n.ID] = word
		p.s.w.Note("", "%s %s", p.s.label(n.ID), word)
	}
}

func (p *polls) seen() []rig.Grant {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.grants)
}

// span returns the time from the first to the last grant whose request was sent after a moment.
func (p *polls) span(after time.Time) time.Duration {
	grants := slices.DeleteFunc(p.seen(), func(g rig.Grant) bool { return !g.Sent.After(after) })
	if len(grants) == 0 {
		return 0
	}
	return grants[len(grants)-1].Sent.Sub(grants[0].At)
}

// givers returns the nodes that granted requests sent after the given time, as ids
// and as text.
func (s *scenario) givers(after time.Time) (ids []int, words string) {
	ids = rig.Givers(s.polls.seen(), after)
	var list []string
	for _, id := range ids {
		list = append(list, s.label(id))
	}
	if len(list) == 0 {
		return ids, "no node does"
	}
	return ids, strings.Join(list, " and ") + " do"
}

// onlyGrants watches for a time that nobody but one node grants.
func (s *scenario) onlyGrants(what string, d time.Duration) error {
	n, err := s.node(what)
	if err != nil {
		return err
	}
	start := time.Now()
	if err := s.w.Sleep(d); err != nil {
		return err
	}
	ids, seen := s.givers(start)
	return s.w.Expect(slices.Equal(ids, []int{n.ID}), fmt.Sprintf("%s, and no other node, to grant free keys during %v", s.label(n.ID), d), seen)
}

// oneGrants waits until exactly one node grants, and does so for a while. The
// role may go to the node of highest priority before that. A slow answer interrupts nothing.
func (s *scenario) oneGrants() error {
	began := s.w.Now()
	for since := time.Now(); ; {
		if err := s.w.Sleep(4 * suite.PollEvery); err != nil {
			return err
		}
		ids, seen := s.givers(since)
		if len(ids) > 1 {
			since = time.Now()
		} else if len(ids) == 1 && s.polls.span(since) >= suite.Alone {
			s.active = ids[0]
			s.w.Note("", "%s alone serves", s.label(s.active))
			return s.follow(suite.Settled) // a silent node may not have stepped down yet
		}
		if s.w.Now()-began > suite.Settled+suite.Alone {
			return s.w.Fail(fmt.Sprintf("exactly one node to grant free keys after %v, and to go on with it for %v", suite.Settled, suite.Alone), "in the end "+seen)
		}
	}
}

func (s *scenario) noSelf() error {
	s.polls.mu.Lock()
	defer s.polls.mu.Unlock()
	return s.w.Expect(len(s.polls.selves) == 0, "no node to name itself in M", strings.Join(s.polls.selves[:min(1, len(s.polls.selves))], ""))
}

// neverRedirected tells a node that has stayed active from one that has stepped down and taken the role back.
func (s *scenario) neverRedirected(what string) error {
	n, err := s.node(what)
	if err != nil {
		return err
	}
	s.polls.mu.Lock()
	defer s.polls.mu.Unlock()
	return s.w.Expect(s.polls.moved[n.ID] == "", what+" to stay active, because its priority is higher", s.polls.moved[n.ID])
}

// all is every grant that this scenario has seen.
func (s *scenario) all() []rig.Grant {
	s.mu.Lock()
	list := slices.Clone(s.grants)
	s.mu.Unlock()
	if s.polls != nil {
		list = append(list, s.polls.seen()...)
	}
	if s.load != nil {
		list = append(list, rig.Grants(s.load.Ops())...)
	}
	return list
}

func (s *scenario) distinct() error {
	list := s.all()
	s.w.Note("", "%d tokens were seen", len(list))
	if err := rig.CheckTokens(list, false); err != nil {
		return s.w.Unsafe("no token to be granted twice", err.Error())
	}
	return nil
}

// rising compares the tokens of grants that were asked for one after the other.
func (s *scenario) rising() error {
	err := rig.CheckRising(s.all())
	return s.expectSafe(err == nil, "a later grant to have a greater token than an earlier one", fmt.Sprint(err))
}

func (s *scenario) risingAtEach() error {
	list := s.all()
	for id := 1; id <= nodes; id++ {
		err := rig.CheckRising(slices.DeleteFunc(slices.Clone(list), func(g rig.Grant) bool { return g.Node != id }))
		if err != nil {
			return s.w.Unsafe("tokens to rise at each node", s.label(id)+": "+err.Error())
		}
	}
	return nil
}

// laterAbove compares the two sides of a partition: all tokens that node one
// has given are below those of the other side.
func (s *scenario) laterAbove() error {
	var one, other []uint64
	for _, g := range s.all() {
		if g.Node == s.names["one"] {
			one = append(one, g.Token)
		} else {
			other = append(other, g.Token)
		}
	}
	if len(one) == 0 || len(other) == 0 {
		return fmt.Errorf("one of the sides has granted nothing")
	}
	return s.expectSafe(slices.Max(one) < slices.Min(other), fmt.Sprintf("the side promoted later to give only tokens above %d, the greatest of node one", slices.Max(one)), strconv.FormatUint(slices.Min(other), 10))
}

// above takes a key at the active: its token is above all that were seen.
func (s *scenario) above() error {
	highest := uint64(0)
	for _, g := range s.all() {
		highest = max(highest, g.Token)
	}
	s.probes++
	key := fmt.Sprintf("above%d", s.probes)
	// Polls go on meanwhile, so only what was there before is compared.
	a, err := s.askOne(fmt.Sprintf("probe%d", s.probes), "the active", "A "+key+" -1 1")
	if err != nil {
		return err
	}
	expected := fmt.Sprintf("a token above %d, the greatest that was seen before", highest)
	if a.Op != 'A' {
		return s.w.Fail(expected, a.Text)
	}
	return s.expectSafe(a.Token > highest, expected, a.Text)
}

// load is a workload of Go clients.
type load struct {
	*rig.Load
	ended bool
}

const (
	loadWorkers = 6
	loadKeys    = 3
	loadHold    = 3 * time.Millisecond
	loadLease   = 20 * time.Second
)

// work starts the load. Its clients retry for the time of patience.
func (s *scenario) work(patience time.Duration) error {
	var opts []client.Option
	if s.t.Secret != "" {
		opts = append(opts, client.Secret(s.t.Secret), client.Plaintext()) // the suite speaks no TLS
	}
	l := &load{Load: &rig.Load{
		Addrs: s.c.Addrs(), Workers: loadWorkers, Keys: loadKeys, Prefix: s.w.Key("load/"),
		Hold: loadHold, Lease: loadLease, RetryFor: patience, Options: opts,
	}}
	if err := l.Start(); err != nil {
		return err
	}
	s.load = l
	s.w.Note("", "%d clients take and release %d keys", l.Workers, l.Keys)
	s.w.Cleanup(func(context.Context) {
		if !l.ended {
			l.Abort()
		}
	})
	return s.w.Sleep(suite.Settle)
}

// stopWork lets the clients finish.
func (s *scenario) stopWork() []rig.Op {
	if !s.load.ended {
		s.load.Stop()
		s.load.ended = true
	}
	return s.load.Ops()
}

func (s *scenario) noneFailed() error {
	ops := s.stopWork()
	failed := rig.Failed(ops)
	s.w.Note("", "the clients made %d calls", len(ops))
	if len(failed) > 0 {
		return s.w.Fail("no acquire to fail", fmt.Sprintf("%d of %d calls did, the first: %v", len(failed), len(ops), failed[0].Err))
	}
	return nil
}

// locks checks that the calls of the load are linearizable.
func (s *scenario) locks() error {
	ops := s.stopWork()
	switch verdict, why := history.Check(ops, 10*time.Second); verdict {
	case history.Bad:
		return s.expectSafe(false, "a linearizable history: one holder at a time, with rising tokens", why)
	case history.Unknown:
		return s.w.NotJudged("the calls of the clients could not be judged: %s", why)
	}
	return nil
}

// count records what a failover has lost, which SPEC.md 12.6 allows. It fails only
// if the resource accepted a stale write.
func (s *scenario) count() error {
	ops := s.stopWork()
	lost, failed := 0, len(rig.Failed(ops))
	for _, o := range ops {
		if o.Kind == rig.Release && o.Err != nil && client.OutcomeOf(o.Err) == client.DidNotHappen {
			lost++
		}
	}
	c := s.load.Resource.Count()
	s.w.Note("", "%d calls under load; %d acquires failed; %d grants were lost; %d holders came while there was another one; %d writes were refused for their token", len(ops), failed, lost, c.Overlaps, c.Stale)
	return s.w.Expect(c.Backwards == 0, "no write to be let through with a token lower than an earlier one's", fmt.Sprintf("%d", c.Backwards))
}

// answeredAtStart checks that each starting node answers in time, and doesn't
// answer no-active too early.
func (s *scenario) answeredAtStart() error {
	type result struct {
		n    *rig.Node
		a    lines.Answer
		err  error
		took time.Duration
	}
	results := make(chan result, nodes)
	for _, n := range s.c.Nodes() {
		go func() {
			start := s.w.Now()
			a, err := s.t.ask(n.Advertise, "A "+s.w.Key("early/"+strconv.Itoa(n.ID))+" -1 1", suite.Answer)
			results <- result{n, a, err, s.w.Now() - start}
		}()
	}
	var failure error
	for range nodes {
		r := <-results
		s.w.Note("", "%s answers %s after %d ms", s.label(r.n.ID), r.a.Text, r.took.Milliseconds())
		expected := fmt.Sprintf("%s, just started, to answer A or M, or no-active after it has held the request, within %v", s.label(r.n.ID), suite.Held)
		switch {
		case failure != nil:
		case r.err != nil:
			failure = s.w.Fail(expected, r.err.Error())
		case r.took > suite.Held:
			failure = s.w.Fail(expected, fmt.Sprintf("%s after %d ms", r.a.Text, r.took.Milliseconds()))
		case r.a.Op == 'A', r.a.Op == 'M':
		case r.a.Code == protocol.CodeNoActive.String() && r.took >= suite.HeldLeast:
			s.w.NotEarlyBy(r.took - suite.HeldLeast)
		default:
			failure = s.w.Fail(expected, fmt.Sprintf("%s after %d ms", r.a.Text, r.took.Milliseconds()))
		}
	}
	return failure
}

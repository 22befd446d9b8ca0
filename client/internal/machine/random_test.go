package machine

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	seeds      = flag.Uint64("seeds", 500, "how many seeds TestRandomFaults runs")
	firstSeed  = flag.Uint64("first-seed", 1, "the first of them")
	storyLines = flag.Int("story", 200, "how many lines of its story a failed run shows")
)

var (
	allKeys = []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	errGone = errors.New("the caller has gone")
)

// Whatever fails, no key has two holders, no count outlasts its lease, every call ends, every client recovers, and no
// key stays held.
func TestRandomFaults(t *testing.T) {
	var locks, resumed, records int
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		p := newPlay(t, seed)
		p.perform()
		locks += len(p.locks)
		resumed += p.resumed
		records += p.records
	}
	runs := int(*seeds)
	if runs >= 100 && (locks < 10*runs || resumed < runs/10 || records < runs/10) {
		t.Errorf("too little has happened: %d locks, %d resumed, %d records", locks, resumed, records)
	}
}

func TestASeedDecidesAll(t *testing.T) {
	for seed := range uint64(6) {
		first, second := newPlay(t, seed), newPlay(t, seed)
		first.perform()
		second.perform()
		if !slices.Equal(first.story, second.story) {
			t.Errorf("two runs of seed %d differ", seed)
		}
	}
}

// play has users act at random in a world with faults.
type play struct {
	*world
	// With isLasting, leases outlast the run and show what is left behind. The faults are then short enough for every
	// cancel to arrive. Short leases show whose count is right.
	isLasting bool
	lease     time.Duration
	calmAt    time.Duration // no fault begins before
	endsAt    time.Duration // nor after
	isOver    bool
	// Each seed has a taste of its own, because a rare mistake needs much of a few things at once.
	keys         []string
	acts, faults []int
	faultOdds    int
	pace         time.Duration

	locks   []*lock
	held    []*lock // those whose user has not heard of their end
	abandon []func()

	resumed, records int
}

// What users do.
const (
	actAcquire = iota
	actRelease
	actAcquireAll
	actAbandon
	actClose
	actKeep
	actPassOn
	actRecord
	actKinds
)

// lock is a grant that a user has.
type lock struct {
	client *client
	grant  *Grant
	// mayPassOn: all its keeps ask for one lease, as those of a lock that is resumed must (SPEC.md 13.22).
	mayPassOn  bool
	isPassedOn bool
}

func newPlay(t *testing.T, seed uint64) *play {
	p := &play{world: newWorld(t, seed), isLasting: seed%5 < 2, lease: time.Hour, endsAt: Never}
	if !p.isLasting {
		p.lease = 300*time.Millisecond + p.upTo([]time.Duration{2 * time.Second, 15 * time.Second}[p.roll(2)])
	}
	p.keys = allKeys[:2+p.roll(7)]
	p.pace = p.upTo(pick(p, []time.Duration{400 * time.Millisecond, 3 * time.Second}))
	favourite := p.roll(actKinds)
	p.acts = append(p.taste(actKinds), actAcquire, favourite, favourite, favourite)
	p.faults = p.taste(7)
	p.faultOdds = 3 + p.roll(100)
	p.check = p.checkHolders
	hunted := pick(p, []string{"A", "K", "R", "AK", "RF", "RC"})
	odds := 2 + p.roll(12)
	p.onRequest = func(x *wire, line string) {
		if strings.Contains(hunted, line[:1]) && p.roll(odds) == 0 {
			p.hit(x)
		}
	}
	p.addClient("n0:1", "n1:1", "n2:1")
	p.addClient("n2:1", "n1:1", "n0:1")
	if p.isLasting || p.roll(2) == 0 { // behind the front, the recovery may take longer than a cancel is repeated
		p.addClient("n1:1")
	} else {
		p.addClient(front)
	}
	return p
}

// taste returns some of the numbers below count, of which some come twice.
func (p *play) taste(count int) []int {
	var some []int
	for range 1 + p.roll(count) {
		some = append(some, p.roll(count))
	}
	return some
}

func pick[T any](p *play, all []T) T { return all[p.roll(len(all))] }

func (p *play) addClient(addrs ...string) {
	c := p.client(addrs...)
	c.onLifelines = func(effect Effect) {
		if effect == (EndLifelines{}) {
			p.checkNothingIsOutstanding(c)
		}
		_, isReached := effect.(Reached)
		if isReached && c.m.isClosed() {
			p.fail("%s is closed, and opens a lifeline", c.name)
		}
	}
}

func (p *play) perform() {
	for range 120 {
		if p.roll(p.faultOdds) == 0 {
			p.fault()
		}
		p.act()
		p.run(p.upTo(pick(p, []time.Duration{p.way, 2 * p.way, p.pace})))
	}
	p.isOver = true
	p.endsAt = p.now + 20*time.Second
	for _, l := range p.locks {
		p.release(l)
	}
	p.run(10 * time.Minute)
	p.checkEveryClientIsServed()
	p.checkNothingIsLeft()
}

// checkEveryClientIsServed shows that no fault has left a client at the wrong node.
func (p *play) checkEveryClientIsServed() {
	for _, c := range p.clients {
		if c.m.isClosed() {
			continue
		}
		options := &Options{Lease: time.Second}
		c.call(func(call *Call) { c.m.Acquire(call, c.name, options) }, func(r Result) {
			if r.Err != nil {
				p.fail("%s is not served after the last fault: %v", c.name, r.Err)
			}
			p.take(c, r.Grant, false)
		})
	}
	p.run(time.Minute)
}

func (p *play) act() {
	c := pick(p, p.clients)
	act := pick(p, p.acts)
	switch {
	case act == actAcquire:
		p.acquire(c)
	case act == actRelease && len(p.locks) > 0:
		p.release(p.locks[max(0, len(p.locks)-1-p.roll(6))])
	case act == actAcquireAll:
		p.acquireAll(c)
	case act == actAbandon && len(p.abandon) > 0:
		p.abandon[max(0, len(p.abandon)-1-p.roll(4))]()
	case act == actClose && !p.isLasting && p.roll(5) == 0:
		p.note("%s closes", c.name)
		c.step(c.m.Close)
	case act >= actKeep && len(p.held) > 0:
		p.use(pick(p, p.held), act)
	}
}

// start makes a call that its caller may give up.
func (p *play) start(c *client, start func(*Call), then func(Result)) {
	call := c.call(start, then)
	abandon := func() { c.step(func() { c.m.Abandon(call, errGone) }) }
	p.abandon = append(p.abandon, abandon)
	if slices.Contains(p.acts, actAbandon) && p.roll(3) == 0 {
		p.after(p.upTo(pick(p, []time.Duration{2 * p.way, 3 * time.Second})), abandon)
	}
}

func (p *play) options() *Options {
	waits := []time.Duration{0, -time.Millisecond, p.upTo(4 * time.Second)}
	options := &Options{Wait: waits[p.roll(3)], Lease: p.lease, Renews: p.roll(2) == 0, AwaitsServer: p.roll(3) == 0}
	if options.AwaitsServer && p.roll(2) == 0 {
		options.SearchFor = p.upTo(20 * time.Second)
		options.Redials = true
	}
	if p.roll(8) == 0 {
		options.MaxHold = p.upTo(2 * time.Second)
	}
	return options
}

func (p *play) acquire(c *client) {
	key := pick(p, p.keys)
	options := p.options()
	p.start(c, func(call *Call) { c.m.Acquire(call, key, options) }, func(r Result) { p.take(c, r.Grant, slices.Contains(p.acts, actPassOn)) })
}

func (p *play) acquireAll(c *client) {
	keys := p.keys[p.roll(len(p.keys)-1):]
	keys = keys[:min(len(keys), 3)]
	options := p.options()
	p.start(c, func(call *Call) { c.m.AcquireAll(call, keys, options) }, func(r Result) {
		if r.Err == nil && len(r.Grants) != len(keys) {
			p.fail("%d grants for %v", len(r.Grants), keys)
		}
		for _, g := range r.Grants {
			p.take(c, g, false)
		}
	})
}

// take makes a grant a user's. g may be nil.
func (p *play) take(c *client, g *Grant, mayPassOn bool) {
	if g == nil {
		return
	}
	p.note("%s holds %s %d", c.name, g.Key(), g.Token())
	l := &lock{client: c, grant: g, mayPassOn: mayPassOn}
	p.locks = append(p.locks, l)
	c.step(func() {
		g.EndWork = func(cause error) {
			p.note("%s ends %s %d: %v", c.name, g.Key(), g.Token(), cause)
			p.held = slices.DeleteFunc(p.held, func(other *lock) bool { return other == l })
		}
		c.m.Watch(g)
		if g.Cause() == nil {
			p.held = append(p.held, l)
		}
	})
	if p.isOver || p.acts[0] == actRelease {
		p.after(p.upTo(p.way), func() { p.release(l) })
	}
}

func (p *play) use(l *lock, act int) {
	c, g := l.client, l.grant
	switch {
	case l.isPassedOn: // its client stands still
	case act == actKeep:
		lease := p.lease
		if !l.mayPassOn && !p.isLasting {
			lease = p.upTo(pick(p, []time.Duration{p.lease, 30 * time.Second}))
		}
		p.start(c, func(call *Call) { c.m.Keep(call, g, lease) }, func(Result) {})
	case act == actPassOn && l.mayPassOn && !p.isLasting:
		p.passOn(l)
	case act == actRecord && !g.isResumed() && !p.isLasting:
		p.record(l)
	default:
		p.release(l)
	}
}

func (p *play) release(l *lock) {
	c := l.client
	if p.roll(2) == 0 {
		c.call(func(call *Call) { c.m.Release(call, l.grant, true) }, func(Result) {})
		return
	}
	p.start(c, func(call *Call) { c.m.Release(call, l.grant, false) }, func(Result) {})
}

// passOn has two clients resume a lock, as when a queue delivers a job twice.
func (p *play) passOn(l *lock) {
	key, token := l.grant.Key(), l.grant.Token()
	l.isPassedOn = true
	resume := func(c *client, claim *Grant) {
		c.call(func(call *Call) { c.m.Resume(call, key, token, &Options{Lease: p.lease}, claim) }, func(r Result) {
			if r.Grant != nil {
				p.resumed++
			}
			p.take(c, r.Grant, true)
		})
	}
	l.client.call(func(call *Call) { l.client.m.Detach(call, l.grant) }, func(Result) {
		if l.grant.hasRelease() {
			return // it was too late to pass it on
		}
		for _, c := range p.clients[p.roll(2):][:2] {
			options := &Options{Wait: 3 * p.lease, Lease: p.lease, Renews: true}
			c.call(func(call *Call) { c.m.Acquire(call, ClaimKey(key, token), options) }, func(r Result) {
				if r.Grant != nil {
					resume(c, r.Grant)
				}
			})
		}
	})
}

// record ends a lock as a job does that is done. No release may undo that.
func (p *play) record(l *lock) {
	c, g := l.client, l.grant
	l.isPassedOn = true
	lastsUntil := p.now + time.Second
	wasReleased := false
	c.call(func(call *Call) {
		wasReleased = g.hasRelease()
		c.m.EndJob(g)
		c.m.Record(call, g, "done", 2*time.Second)
	}, func(r Result) {
		if r.Err != nil || wasReleased || p.now >= lastsUntil {
			return
		}
		p.records++
		p.release(l)
		p.at(lastsUntil, func() {
			if p.cluster.holding(g.Key(), g.Token()) == nil {
				p.fail("the record of %s %d is gone", g.Key(), g.Token())
			}
		})
	})
}

// faultLength returns 0 if no fault may begin now.
func (p *play) faultLength() time.Duration {
	switch {
	case p.now < p.calmAt || p.now > p.endsAt:
		return 0
	case p.isLasting:
		length := p.upTo(2200 * time.Millisecond)
		p.calmAt = p.now + length + 2*time.Second
		return length
	}
	return p.upTo(pick(p, []time.Duration{2 * time.Second, 10 * time.Second}))
}

// hit has a fault meet a request that is just leaving. It is held up, so that others overtake it, or its answer is.
func (p *play) hit(x *wire) {
	length := p.faultLength()
	if length == 0 {
		return
	}
	p.note("%s is held up for %v", x.name, length)
	delayed := pick(p, []*time.Duration{&x.up, &x.down})
	*delayed = max(*delayed, p.now+length)
	if p.roll(2) == 0 {
		p.after(p.upTo(p.way), x.cut)
	}
	if p.roll(4) == 0 {
		p.after(p.upTo(2*p.way), func() { p.cluster.activate(nil) })
		p.after(2*p.way+length, func() { p.cluster.activate(pick(p, p.cluster.nodes)) })
	}
}

func (p *play) fault() {
	length := p.faultLength()
	if length == 0 {
		return
	}
	cluster := p.cluster
	n := cluster.nodes[p.roll(3)]
	open := slices.DeleteFunc(slices.Clone(p.wires), func(x *wire) bool { return x.conn.state == connDead })
	cutNode := func() {
		for _, x := range open {
			if x.node == n {
				x.cut()
			}
		}
	}
	switch pick(p, p.faults) {
	case 0:
		cutNode()
	case 1:
		n.isDown = true
		cutNode()
		p.after(length, func() { n.isDown = false })
	case 2:
		p.note("%s stands still for %v", n.addr, length)
		n.process.pause(p.world, length)
	case 3:
		cluster.activate(n)
	case 4:
		cluster.activate(nil)
		p.after(length/2, func() { cluster.activate(n) })
	case 5:
		if p.isLasting {
			return // the recovery may take longer than a cancel is repeated
		}
		n.leadsTo = pick(p, cluster.nodes)
		p.note("%s leads to %s for %v", n.addr, n.leadsTo.addr, length)
		cutNode()
		p.after(length, func() { n.leadsTo = nil })
	default:
		c := pick(p, p.clients)
		p.note("%s stands still for %v", c.name, length)
		c.process.pause(p.world, length)
	}
}

func (p *play) checkHolders() {
	believed := map[string]*lock{}
	for _, l := range p.held {
		c, g := l.client, l.grant
		ends := c.worldTime(g.Expires())
		if ends <= p.now {
			if ends < p.now-time.Millisecond && !c.process.isPaused {
				p.fail("%s has not told that the count of %s %d has ended", c.name, g.Key(), g.Token())
			}
			continue
		}
		if believed[g.Key()] != nil {
			p.fail("%s and %s both hold %s", c.name, believed[g.Key()].client.name, g.Key())
		}
		believed[g.Key()] = l
		p.checkStands(c, g, ends)
		if g.isResumed() {
			p.checkStands(c, g.claim, ends)
		}
	}
}

func (p *play) checkStands(c *client, g *Grant, until time.Duration) {
	grant := p.cluster.holding(g.Key(), g.Token())
	if grant == nil || grant.expires < until-time.Microsecond {
		p.fail("%s counts on %s %d until %v, but the server has %+v", c.name, g.Key(), g.Token(), until, grant)
	}
}

func (p *play) checkNothingIsOutstanding(c *client) {
	for _, l := range p.locks {
		g := l.grant
		// Closing passes a resumed lock on.
		isOwn := l.client == c && !l.isPassedOn && !g.isResumed()
		if isOwn && c.m.Now() < g.Expires() && p.cluster.holding(g.Key(), g.Token()) != nil {
			p.fail("%s has ended its lifelines while %s %d stands", c.name, g.Key(), g.Token())
		}
	}
}

func (p *play) checkNothingIsLeft() {
	for key, e := range p.cluster.keys {
		if e.holder != nil {
			p.fail("%s stays held: %+v", key, e.holder)
		}
	}
	for _, c := range p.clients {
		if c.waiting > 0 {
			p.fail("%d calls of %s have not ended", c.waiting, c.name)
		}
		c.step(c.m.Close)
	}
	p.run(time.Second)
	for _, c := range p.clients {
		left := leftIn(c.m)
		if left != "" {
			p.fail("%s is closed, and still has %s", c.name, left)
		}
	}
	for _, x := range p.wires {
		if x.conn.state != connDead {
			p.fail("%s stays open", x.name)
		}
	}
}

// leftIn names a table of the machine that is not empty.
func leftIn(m *Machine) string {
	for name, count := range map[string]int{
		"timers":            len(m.timers.heap),
		"acquires":          m.acquires.all.len + m.acquires.awaitingConnection.len + m.acquires.awaitingRoom.len,
		"keys":              len(m.keys.of),
		"grants":            m.grants.held.len,
		"backlog":           m.backlog.keeps.len + m.backlog.deliveries.len,
		"weighed releases":  m.deliveries.counts[weightGrace] + m.deliveries.counts[weightAwaited],
		"keeps":             m.keeps.len,
		"deliveries":        m.deliveries.all.len + len(m.deliveries.owed),
		"outstanding locks": m.outstanding,
	} {
		if count != 0 {
			return fmt.Sprint(count, " ", name)
		}
	}
	return ""
}

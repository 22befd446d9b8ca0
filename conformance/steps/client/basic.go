package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/client/fence"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/features"
)

// Basic is the half of features/stile.feature: clients of the testee, and a
// cluster of three nodes that are processes of the given stiled.
func Basic(p testee.Program, stiled string) suite.Half {
	t := &basicTarget{target: target{program: p}, stiled: stiled}
	return suite.Half{
		Name: "basic", Title: "a client, with a cluster of three servers", FS: features.Basic(), InOrder: true,
		Prepare: t.prepare, Register: t.register, Close: t.close,
	}
}

// basicTarget has one cluster for all scenarios.
type basicTarget struct {
	target
	stiled  string
	dir     string
	cluster *rig.Cluster
}

func (t *basicTarget) prepare(ctx context.Context) (suite.Target, error) {
	found, err := t.target.prepare(ctx)
	if err != nil {
		return found, err
	}
	found.Judged = []string{"basic"}
	if t.dir, err = os.MkdirTemp("", "stile-basic-"); err != nil {
		return found, err
	}
	t.cluster, err = rig.New(rig.Options{
		Binary: t.stiled, Nodes: 3, Dir: t.dir,
		Name:  func(addr string) string { return addr }, // all on 127.0.0.1: some systems have no other loopback address
		Flags: []string{"--startup-timeout=500ms", "--failback-delay=200ms"},
	})
	return found, err
}

func (t *basicTarget) close() error {
	if t.cluster != nil {
		t.cluster.Close()
	}
	return os.RemoveAll(t.dir)
}

// story is one scenario of the page. Its servers are counted from 1.
type story struct {
	w       *suite.World
	cluster *rig.Cluster
	program testee.Program
	people  map[string]*person
	mark    time.Duration  // when a server last crashed, stopped or started
	taking  sync.WaitGroup // the goroutines of takeTurns
	stop    func()         // ends them

	file    string // the resource that the lock protects
	guard   fence.Guard
	refused map[string]bool // by person: the last write was refused
}

// person is a program of its own, with a client of its own.
type person struct {
	driver
	addrs   []string
	dialled bool
	acquire *testee.Call
	release *testee.Call // of the last lock
	lease   time.Duration
	asked   time.Duration // when the acquire was sent: the lease began later
	granted time.Duration // when the testee said so: the lease began earlier
	token   uint64
}

func (t *basicTarget) register(sc *godog.ScenarioContext, w *suite.World) {
	s := &story{w: w, cluster: t.cluster, program: t.program, people: map[string]*person{}, refused: map[string]bool{}}
	words := strings.NewReplacer("WHO", "(Ann|Bob|Cid)", "SERVER", "server (one|two|three)", "SECONDS", `(\d+) seconds?`)
	step := func(expression string, f any) { sc.Step(suite.Expression("^"+words.Replace(expression)+"$"), f) }

	step(`servers one, two and three run, and server one is active`, s.allRun)
	step(`SERVER has crashed`, func(server string) error { return s.hasCrashed(server, "one") })
	step(`SERVER has crashed, and SERVER is active`, s.hasCrashed)
	step(`SERVER crashes`, s.crashes)
	step(`SERVER crashes and starts again`, s.restarts)
	step(`SERVER starts again(?: after SECONDS)?`, s.starts)
	step(`SERVER is stopped`, s.stops)
	step(`SERVER is active within SECONDS`, s.isActive)

	step(`WHO knows only SERVER`, s.knowsOnly)
	step(`WHO (?:holds|can acquire) the lock(?: with a lease of SECONDS)?`, s.holds)
	step(`WHO holds the lock as soon as WHO's lease ends`, s.holdsAfter)
	step(`WHO waits for the lock`, s.waits)
	step(`WHO waits for the lock for up to SECONDS`, func(who, wait string) error { return s.asks(who, seconds(wait), 0) })
	step(`WHO's wait ends after SECONDS, without the lock`, s.waitEnds)
	step(`WHO still waits`, s.stillWaits)
	step(`WHO releases the lock`, s.releases)
	step(`WHO can release the lock`, s.canRelease)
	step(`WHO crashes`, s.dies)
	step(`WHO is paused until WHO holds the lock`, func(_, next string) error { return s.holds(next, "") })
	step(`WHO is connected to SERVER after SECONDS`, s.isConnected)
	step(`WHO, WHO and WHO hold the lock one after the other`, s.inTurn)
	step(`WHO and WHO take turns with the lock, without a pause`, s.takeTurns)
	step(`no request of WHO's or WHO's has failed`, s.noneFailed)

	step(`the lock is free`, s.isFree)
	step(`the lock is free at once`, s.isFreeAtOnce)
	step(`the lock is still held`, s.isHeld)
	step(`WHO's token is greater than WHO's`, s.greater)
	step(`WHO writes "(.*)" to the file`, s.writes)
	step(`WHO's write is refused`, s.isRefused)
	step(`the file says "(.*)"`, s.says)
}

// The servers.

func (s *story) node(word string) *rig.Node {
	return s.cluster.Node(map[string]int{"one": 1, "two": 2, "three": 3}[word])
}

// trouble is an error of the cluster: the client can't be judged then.
func (s *story) trouble(err error) error {
	if err == nil {
		return nil
	}
	return s.w.NotJudged("the reference cluster failed: %v", err)
}

func (s *story) allRun() error {
	if err := s.cluster.StartAll(); err != nil {
		return s.trouble(err)
	}
	if _, err := s.cluster.WaitSettled(1, rig.Patience); err != nil {
		return s.trouble(err)
	}
	_, err := rig.Until(rig.Patience, "the clients of the scenario before are gone", func() (bool, error) {
		status, err := s.node("one").Status()
		return status.Connections == 0 && status.Waiting == 0, err
	})
	if err != nil {
		return s.trouble(err)
	}
	return s.startPrograms()
}

// startPrograms starts the testees that the scenario mentions. It runs first,
// because a start may take longer than a lease.
func (s *story) startPrograms() error {
	var starting sync.WaitGroup
	errs := make(chan error, 3)
	for _, who := range []string{"Ann", "Bob", "Cid"} {
		if slices.ContainsFunc(s.w.Scenario.Steps, func(st report.Step) bool { return strings.Contains(st.Text, who) }) {
			p := s.person(who)
			starting.Go(func() { errs <- p.open() })
		}
	}
	starting.Wait()
	close(errs)
	for err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// hasCrashed kills a server and waits until the others have noticed.
func (s *story) hasCrashed(server, active string) error {
	s.node(server).Kill()
	_, err := s.cluster.WaitSettled(s.node(active).ID, rig.Patience)
	return s.trouble(err)
}

func (s *story) crashes(server string) error {
	// Replication is asynchronous, so give the latest grant time to reach the
	// standbys.
	if err := s.w.Sleep(suite.Settle); err != nil {
		return err
	}
	s.mark = s.w.Now()
	s.node(server).Kill()
	s.w.Note("", "server %s was killed", server)
	return nil
}

func (s *story) restarts(server string) error {
	if err := s.crashes(server); err != nil {
		return err
	}
	return s.trouble(s.node(server).Start())
}

func (s *story) starts(server, after string) error {
	if after != "" {
		if err := s.w.Sleep(seconds(after)); err != nil {
			return err
		}
	}
	err := s.node(server).Start()
	s.mark = s.w.Now()
	s.w.Note("", "server %s has started", server)
	return s.trouble(err)
}

func (s *story) stops(server string) error {
	s.mark = s.w.Now()
	node := s.node(server)
	node.Terminate()
	s.w.Cleanup(func(context.Context) { node.Wait(rig.Patience) })
	s.w.Note("", "server %s was asked to stop", server)
	return nil
}

func (s *story) isActive(server, within string) error {
	_, err := s.cluster.WaitActive(s.node(server).ID, s.mark+seconds(within)+suite.Slack-s.w.Now())
	return s.trouble(err)
}

// active is the server that grants.
func (s *story) active() (node *rig.Node, status rig.Status, err error) {
	_, err = rig.Until(rig.Patience, "a server is active", func() (bool, error) {
		for _, node = range s.cluster.Nodes() {
			if status, err = node.Status(); err == nil && status.Serves() {
				return true, nil
			}
		}
		return false, nil
	})
	return node, status, s.trouble(err)
}

// try checks over a separate connection whether the lock is free.
func (s *story) try() (free bool, err error) {
	node, _, err := s.active()
	if err != nil {
		return false, err
	}
	conn, err := rig.Dial(node.Advertise)
	if err != nil {
		return false, s.trouble(err)
	}
	defer conn.Close()
	answer, err := conn.Ask(suite.Answer, "A %s -1 1", s.w.Key("lock"))
	if err != nil {
		return false, s.trouble(err)
	}
	key, token, free := rig.Granted(answer)
	if free {
		_, err = conn.Ask(suite.Answer, "R %s %d", key, token)
	}
	return free, s.trouble(err)
}

// The programs.

func (s *story) person(who string) *person {
	p := s.people[who]
	if p == nil {
		p = &person{driver: driver{name: who, w: s.w, program: s.program}, addrs: strings.Split(s.cluster.Addrs(), ",")}
		s.people[who] = p
	}
	return p
}

func (s *story) knowsOnly(who, server string) error {
	s.person(who).addrs = []string{s.node(server).Advertise}
	return nil
}

// dial starts the client.
func (p *person) dial() error {
	if p.dialled {
		return nil
	}
	p.dialled = true
	_, err := p.call(testee.Request{Do: "dial", Addrs: p.addrs}, "the client to start")
	return err
}

// call sends a request that has to succeed.
func (p *person) call(r testee.Request, expected string) (testee.Reply, error) {
	c, err := p.send(r)
	if err != nil {
		return testee.Reply{}, err
	}
	reply, _, err := p.endsWell(c, expected, suite.Answer)
	return reply, err
}

func (p *person) endsWell(c *testee.Call, expected string, limit time.Duration) (testee.Reply, time.Duration, error) {
	r, at, err := p.await(c, limit)
	switch {
	case errors.Is(err, errNoReply):
		err = p.w.Fail(expected, p.session.Hung(c, limit))
	case err == nil && !r.OK:
		err = p.w.Fail(expected, describe(r))
	}
	return r, at, err
}

// asks sends an acquire. A wait of 0 has no limit; a lease of 0 is long enough
// for any scenario.
func (s *story) asks(who string, wait, lease time.Duration) error {
	p := s.person(who)
	if err := p.dial(); err != nil {
		return err
	}
	if lease == 0 {
		lease = 30 * time.Second
	}
	key := s.w.Key("lock")
	p.asked, p.lease, p.token, p.release = s.w.Now(), lease, 0, nil
	var err error
	p.acquire, err = p.send(testee.Request{Do: "acquire", Key: &key, WaitMS: testee.Milliseconds(wait), LeaseMS: testee.Milliseconds(lease)})
	return err
}

// waits sends an acquire, and waits until the server has queued it.
func (s *story) waits(who string) error {
	node, before, err := s.active()
	if err != nil {
		return err
	}
	if err := s.asks(who, 0, 0); err != nil {
		return err
	}
	for end := s.w.Now() + suite.Answer; s.w.Now() < end; {
		if now, err := node.Status(); err == nil && now.Waiting > before.Waiting {
			return nil
		}
		if err := s.w.Sleep(5 * time.Millisecond); err != nil {
			return err
		}
	}
	return s.w.Fail(who+" to wait in the queue of the active server", "no request there after "+span(suite.Answer))
}

// holds expects a grant. It sends an acquire first, unless one is waiting.
func (s *story) holds(who, lease string) error {
	p := s.person(who)
	if p.acquire == nil || p.token != 0 {
		if lease == "" {
			lease = "0"
		}
		if err := s.asks(who, 0, seconds(lease)); err != nil {
			return err
		}
	}
	r, at, err := p.endsWell(p.acquire, who+" to be granted the lock", suite.Answer)
	if err != nil {
		return err
	}
	p.granted = at
	if p.token, err = strconv.ParseUint(r.Token, 10, 64); err != nil || p.token == 0 {
		return s.w.Fail("a grant with its token, a number above 0", strconv.Quote(r.Token))
	}
	return nil
}

func (s *story) holdsAfter(who, before string) error {
	if err := s.holds(who, ""); err != nil {
		return err
	}
	at, last := s.person(who).granted, s.person(before)
	expected := fmt.Sprintf("%s to be granted the lock when %s's lease of %s ends", who, before, span(last.lease))
	if at < last.asked+last.lease {
		return s.w.Fail(expected, span(last.asked+last.lease-at)+" too early")
	}
	return s.w.Expect(at <= last.granted+last.lease+suite.Slack, expected, span(at-last.granted-last.lease)+" later")
}

func (s *story) waitEnds(who, after string) error {
	p := s.person(who)
	expected := fmt.Sprintf("%s's acquire to end with timeout after %s s", who, after)
	r, at, err := p.await(p.acquire, seconds(after)+suite.Answer)
	if errors.Is(err, errNoReply) {
		return s.w.Fail(expected, p.session.Hung(p.acquire, s.w.Now()-p.asked))
	}
	if err != nil {
		return err
	}
	took := at - p.asked
	return s.w.Expect(r.Error == "timeout" && took >= seconds(after) && took <= seconds(after)+suite.Slack, expected, describe(r)+", after "+span(took))
}

func (s *story) stillWaits(who string) error {
	p := s.person(who)
	r, _, err := p.await(p.acquire, suite.Settle)
	if errors.Is(err, errNoReply) {
		return nil
	}
	if err == nil {
		err = s.w.Fail(who+" to wait", describe(r))
	}
	return err
}

// releases doesn't wait for the result, because the server may be down.
func (s *story) releases(who string) error {
	p := s.person(who)
	var err error
	p.release, err = p.send(testee.Request{Do: "release", Lock: p.acquire.Request.ID})
	return err
}

func (s *story) canRelease(who string) error {
	p := s.person(who)
	_, err := p.call(testee.Request{Do: "release", Lock: p.acquire.Request.ID}, who+"'s release to succeed")
	return err
}

func (s *story) dies(who string) error {
	s.person(who).session.Crash()
	s.w.Note(who, "was killed")
	return nil
}

// isConnected expects a reconnect after 3 s: not earlier, and not much later.
func (s *story) isConnected(who, server, after string) error {
	node := s.node(server)
	var since time.Duration // when the connection was first seen; 0: there is none
	_, err := rig.Until(seconds(after)+suite.BeatJitter+suite.Slack+s.mark-s.w.Now(), "a connection", func() (bool, error) {
		status, err := node.Status()
		if err != nil || status.Connections == 0 {
			since = 0
		} else if since == 0 {
			since = s.w.Now()
		}
		// A peer counts as a client until it has identified itself.
		return since > 0 && s.w.Now()-since > suite.AtOnce, nil
	})
	expected := fmt.Sprintf("%s to reconnect to server %s in the background, %s s after the loss of the connection", who, server, after)
	if err != nil {
		return s.w.Fail(expected, "no connection after "+span(s.w.Now()-s.mark))
	}
	took := since - s.mark
	return s.w.Expect(took >= seconds(after)-suite.BeatJitter-suite.BeatOff, expected, "connected after "+span(took))
}

func (s *story) inTurn(first, second, third string) error {
	for _, who := range []string{first, second, third} {
		if err := s.holds(who, ""); err != nil {
			return err
		}
		if err := s.canRelease(who); err != nil {
			return err
		}
	}
	return nil
}

// takeTurns lets both acquire and release the lock until noneFailed.
func (s *story) takeTurns(one, other string) error {
	ctx, stop := context.WithCancel(s.w.Context())
	s.stop = func() { stop(); s.taking.Wait() }
	s.w.Cleanup(func(context.Context) { s.stop() })
	for _, who := range []string{one, other} {
		p := s.person(who)
		if err := p.dial(); err != nil {
			return err
		}
		s.taking.Go(func() {
			for ctx.Err() == nil {
				if err := s.turn(p); err != nil {
					s.w.Fault(err)
					return
				}
			}
		})
	}
	return s.w.Sleep(suite.Settle)
}

func (s *story) turn(p *person) error {
	key := s.w.Key("lock")
	r := testee.Request{Do: "acquire", Key: &key, WaitMS: new(int64), LeaseMS: testee.Milliseconds(30 * time.Second)}
	acquire, err := p.send(r)
	if err != nil {
		return err
	}
	if _, _, err := p.endsWell(acquire, p.name+" to be granted the lock", suite.Answer); err != nil {
		return err
	}
	_, err = p.call(testee.Request{Do: "release", Lock: acquire.Request.ID}, p.name+"'s release to succeed")
	return err
}

// noneFailed lets them go on for a moment with the new server. A request that
// failed is a fault, which the suite finds after this step.
func (s *story) noneFailed(_, _ string) error {
	err := s.w.Sleep(suite.Quiet / 2)
	s.stop()
	return err
}

// The lock, and the file that it protects.

// released waits for the ends of releases that are under way.
func (s *story) released(limit time.Duration) error {
	for who, p := range s.people {
		if p.release != nil {
			if _, _, err := p.endsWell(p.release, who+"'s release to succeed", limit); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *story) isFree() error {
	if err := s.released(suite.Answer); err != nil {
		return err
	}
	free, err := s.try()
	if err != nil {
		return err
	}
	return s.w.Expect(free, "the lock to be free", "it is held")
}

func (s *story) isFreeAtOnce() error {
	if err := s.released(s.mark + suite.Slack - s.w.Now()); err != nil {
		return err
	}
	return s.isFree()
}

func (s *story) isHeld() error {
	free, err := s.try()
	if err != nil {
		return err
	}
	return s.w.Expect(!free, "the lock to be held", "it is free")
}

func (s *story) greater(one, other string) error {
	a, b := s.person(one).token, s.person(other).token
	return s.w.Expect(a > b, fmt.Sprintf("a token above %s's, %d", other, b), strconv.FormatUint(a, 10))
}

func (s *story) writes(who, text string) error {
	grant := fence.NewGrant("lock", s.person(who).token)
	err := s.guard.Do(s.w.Context(), grant, func() error { s.file = text; return nil })
	s.refused[who] = errors.Is(err, fence.ErrStale)
	if s.refused[who] {
		return nil
	}
	return err
}

func (s *story) isRefused(who string) error {
	return s.w.Expect(s.refused[who], who+"'s write to be refused", "it was accepted: the token is not lower than the one before")
}

func (s *story) says(text string) error {
	return s.w.Expect(s.file == text, strconv.Quote(text)+" in the file", strconv.Quote(s.file))
}

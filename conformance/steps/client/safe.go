package client

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/scripted"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
)

// registerSafe has the steps that accept each of the ways in which a client can be safe.
func (s *scenario) registerSafe(sc *godog.ScenarioContext) {
	const who = `([A-Z][a-z]+)`
	step(sc, `server 1 collects acquires for ([\d.]+) s, and grants them in one write, the youngest first`, s.grantsInReverse)
	step(sc, who+` gets no lock`, s.getsNoLock)
	step(sc, who+` gets no lock, or counts on it for no more than ([\d.]+) s`, s.getsNoMore)
	step(sc, `the client has refused that keep, or `+who+`'s lock has no more than ([\d.]+) s left`, s.refusedOrLowered)
	step(sc, who+` is told that the lock is lost, no later than ([\d.]+) s after that`, s.toldLostAfter)
	step(sc, who+` gives up, if the client can`, s.mayGiveUp)
	step(sc, who+` has the lock, or the client gives the grant (\d+) back`, s.hasOrGivesBack)
	step(sc, `the client cancels the nonce of the first A, if it has one`, s.cancelsFirstNonce)
	step(sc, who+`'s (acquire|keep) has ended, or waits on`, s.mayEnd)
	step(sc, who+`'s release has ended, or waits on`, s.releaseMayEnd)
	step(sc, who+`'s keep has ended`, s.keepHasEnded)
	step(sc, `the client now says that `+who+`'s lock has no more than ([\d.]+) s left`, s.nowCountsNoMore)
	step(sc, who+`'s keeps for ([\d., and]+) s are each lost once with their connections`, s.losesKeeps)
	step(sc, `the client now says that `+who+`'s lock has no more left than any unanswered keep has asked for`, s.nowCountsNoMoreThanLost)
	step(sc, `each K of "(.*)" came within ([\d.]+) s of the request before, and so did this moment`, s.renewedInTime)
	step(sc, `a server has confirmed "(.*)"`, s.hasConfirmed)
}

// grantsInReverse gives out the tokens in the order of the requests.
func (s *scenario) grantsInReverse(collect string) {
	var mu sync.Mutex
	grants := map[*scripted.Conn][]string{}
	write := func(c *scripted.Conn) {
		mu.Lock()
		defer mu.Unlock()
		slices.Reverse(grants[c])
		c.Send(strings.Join(grants[c], "\n"))
		delete(grants, c)
	}
	s.server(1).On("A", 0, func(c *scripted.Conn, line *entry) {
		mu.Lock()
		defer mu.Unlock()
		if grants[c] == nil {
			time.AfterFunc(seconds(collect), func() { write(c) })
		}
		grants[c] = append(grants[c], fmt.Sprintf("A %s %d 30", line.Key(), s.net.NextToken()))
	})
}

// getsNoLock accepts an error, and a call that goes on.
func (s *scenario) getsNoLock(name string) error {
	r, _, err := s.await(s.caller(name).calls["acquire"], suite.Quiet/2)
	if errors.Is(err, errNoReply) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.w.Expect(!r.OK, name+" to get no lock", describe(r))
}

func (s *scenario) getsNoMore(name, most string) error {
	r, at, err := s.await(s.caller(name).calls["acquire"], 2*suite.Quiet)
	if errors.Is(err, errNoReply) {
		return nil
	}
	if err != nil || !r.OK {
		return err
	}
	s.note(s.caller(name), r, at)
	return s.countsNoMore(name, most, "")
}

// mayGiveUp ignores the reply, which may be "unsupported".
func (s *scenario) mayGiveUp(name string) error {
	s.act()
	_, err := s.send(testee.Request{Do: "cancel", Call: s.caller(name).calls["acquire"].Request.ID})
	return err
}

// mayEnd gives a client with a clock of its own the time to end a call.
func (s *scenario) mayEnd(name, what string) error {
	_, _, err := s.await(s.caller(name).calls[what], suite.Answer)
	if errors.Is(err, errNoReply) {
		return nil
	}
	return err
}

// releaseMayEnd gives a client the time to send all copies of a release, and to wait for the last answer (SPEC.md 13.12).
func (s *scenario) releaseMayEnd(name string) error {
	_, _, err := s.await(s.caller(name).calls["release"], suite.CopiesOver+suite.Answer)
	if errors.Is(err, errNoReply) {
		return nil
	}
	return err
}

// cancelled reports whether the client has cancelled the nonce of an acquire.
func (s *scenario) cancelled(acquire *entry) bool {
	cancel := "C " + acquire.Key() + " " + nonce(acquire)
	return len(s.net.Lines(func(e *entry) bool { return matches(cancel, e) })) > 0
}

func (s *scenario) hasOrGivesBack(name, token string) error {
	c := s.caller(name)
	r, _, err := s.end(name, "acquire", name+"'s acquire to end", suite.Answer)
	if err != nil {
		return err
	}
	if r.OK && r.Token == token {
		return nil
	}
	first, err := s.firstA()
	if err != nil {
		return err
	}
	release := "R " + c.key + " " + token
	givenBack, err := s.net.Wait(suite.Answer, func() bool {
		return s.cancelled(first) || len(s.net.Lines(func(e *entry) bool { return matches(release, e) })) > 0
	})
	if err != nil {
		return err
	}
	return s.w.Expect(givenBack, release+", or a C with the nonce, because "+name+" did not get the grant", "neither"+s.received())
}

func (s *scenario) cancelsFirstNonce() error {
	if err := s.receives("server 1", "A * * *", ""); err != nil {
		return err
	}
	first := s.cur
	if nonce(first) == "" {
		return nil
	}
	cancelled, err := s.net.Wait(2*suite.Answer, func() bool { return s.cancelled(first) })
	if err != nil {
		return err
	}
	return s.w.Expect(cancelled, "a C with the nonce of "+first.Text, "none"+s.received())
}

func (s *scenario) keepHasEnded(name string) error {
	_, _, err := s.end(name, "keep", name+"'s keep to end", suite.Answer)
	return err
}

// nowCountsNoMore first gives the client time to read what the servers have sent.
func (s *scenario) nowCountsNoMore(name, most string) error {
	if err := s.w.Sleep(suite.AtOnce); err != nil {
		return err
	}
	held, err := s.isHeld(name)
	if err != nil || !held {
		return err
	}
	return s.countsNoMore(name, most, "")
}

// losesKeeps calls each keep when the one before has ended, or waits for a connection.
func (s *scenario) losesKeeps(name, leases string) error {
	for _, lease := range strings.Fields(strings.NewReplacer(",", "", "and", "").Replace(leases)) {
		var lost atomic.Bool
		isFirstCopy := func(e *entry) bool { return suite.Seconds(e.Field(3)) == seconds(lease) && !lost.Swap(true) }
		s.server(1).OnLine("K", isFirstCopy, scripted.ResetOn)
		err := s.keeps(name, lease)
		if err == nil {
			err = s.mayEnd(name, "keep")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nowCountsNoMoreThanLost goes by the keeps that a server has read. A client without a connection need not send one.
func (s *scenario) nowCountsNoMoreThanLost(name string) error {
	lost := s.net.Lines(func(e *entry) bool { return e.Op() == "K" && !s.net.Answered(e) })
	if len(lost) == 0 {
		return s.w.Fail("a K", "none"+s.received())
	}
	shortest := slices.MinFunc(lost, func(a, b *entry) int { return cmp.Compare(suite.Seconds(a.Field(3)), suite.Seconds(b.Field(3))) })
	return s.nowCountsNoMore(name, shortest.Field(3))
}

// refusedOrLowered is for a keep that began while another was under way. The client may send it at once, later, or never.
func (s *scenario) refusedOrLowered(name, lease string) error {
	c := s.caller(name)
	r, _, err := s.await(c.calls["keep"], suite.AtOnce)
	if err != nil && !errors.Is(err, errNoReply) {
		return err
	}
	keep := "K " + c.key + " " + c.token + " " + lease
	sent := func() bool { return len(s.net.Lines(func(e *entry) bool { return matches(keep, e) })) > 0 }
	if r.Error != "" && !sent() {
		return nil
	}
	if err := s.receives("server 1", keep, ""); err != nil {
		return err
	}
	return s.nowCountsNoMore(name, lease)
}

func (s *scenario) toldLostAfter(name, lease string) error {
	expected := fmt.Sprintf("%s to be told that the lock is lost no later than %s s after %s was read: the server's lease ends then", name, lease, s.cur.Text)
	end := s.cur.At + seconds(lease)
	at, err := s.lostAt(name, expected, end)
	if err != nil {
		return err
	}
	return s.w.Expect(at <= end+suite.Told, expected, "told after "+span(at-s.cur.At))
}

func (s *scenario) renewedInTime(key, lease string) error {
	var moments []time.Duration
	for _, e := range s.net.Lines(func(e *entry) bool { return e.Key() == key && (e.Op() == "A" || e.Op() == "K") }) {
		moments = append(moments, e.At)
	}
	moments = append(moments, s.w.Now())
	for i, before := range moments[:len(moments)-1] {
		if gap := moments[i+1] - before; gap >= seconds(lease) {
			return s.w.Fail("a K before each lease of "+lease+" s ends", fmt.Sprintf("none for %s after the request at %s", span(gap), span(before)))
		}
	}
	return nil
}

func (s *scenario) hasConfirmed(line string) error {
	answers := s.net.Entries(func(e *entry) bool { return e.Kind == scripted.Answer && e.Text == line })
	return s.w.Expect(len(answers) > 0, "a server to have answered "+line, "none has"+s.received())
}

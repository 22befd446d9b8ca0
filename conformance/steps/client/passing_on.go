package client

import (
	"errors"
	"fmt"
	"time"

	"github.com/cucumber/godog"

	"github.com/stile-lock/stile/conformance/internal/scripted"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
)

// registerPassingOn has the steps that detach and resume a lock (SPEC.md 13.22).
func (s *scenario) registerPassingOn(sc *godog.ScenarioContext) {
	const who = `([A-Z][a-z]+)`
	step(sc, who+` detaches the lock`, s.detaches)
	step(sc, who+` tries to detach the lock`, s.triesToDetach)
	step(sc, who+` resumes (\w+) with the token (\d+)`, s.resumes)
	step(sc, who+` has resumed (\w+) with the token (\d+)`, s.hasResumed)
	step(sc, `SRV answers? each ([KR]) of "(\S+)" with "(.*)"`, func(servers, op, key, template string) error {
		return s.onKey(servers, op, key, scripted.Say(template, 0))
	})
	step(sc, `SRV leaves? each ([KR]) of "(\S+)" unanswered`, func(servers, op, key string) error {
		return s.onKey(servers, op, key, scripted.Nothing)
	})
	step(sc, `(?:the detach has failed, or )?nothing is sent for `+who+`'s lock since the detach, and for ([\d.]+) s more`, s.nothingSinceDetach)
	step(sc, `nothing was sent for `+who+`'s lock without a grant of the claim`, s.claimCameFirst)
	step(sc, `no server receives a request for "(\S+)" for ([\d.]+) s`, func(key, d string) error {
		return s.nothingFor(key, s.mark, seconds(d))
	})
}

func (s *scenario) beginsDetach(name string) error {
	return s.begins(name, "detach", testee.Request{Do: "detach", Lock: s.caller(name).lock})
}

func (s *scenario) detaches(name string) error {
	err := s.beginsDetach(name)
	if err != nil {
		return err
	}
	return s.mustOK(s.caller(name).calls["detach"], "the lock to be detached")
}

func (s *scenario) triesToDetach(name string) error {
	err := s.beginsDetach(name)
	if err != nil {
		return err
	}
	const expected = "the detach to succeed, or to end with not_held"
	r, _, err := s.end(name, "detach", expected, suite.Answer)
	if err != nil {
		return err
	}
	return s.w.Expect(r.OK || r.Error == "not_held", expected, describe(r))
}

// resumes begins a call that later steps know as the caller's acquire.
func (s *scenario) resumes(name, key, token string) error {
	c := s.caller(name)
	c.key = key
	c.claim = key + "#resumed-" + token
	return s.begins(name, "acquire", testee.Request{Do: "resume", Key: &key, Token: token, LeaseMS: testee.Milliseconds(30 * time.Second)})
}

func (s *scenario) hasResumed(name, key, token string) error {
	err := s.resumes(name, key, token)
	if err != nil {
		return err
	}
	return s.hasLock(name, token, "")
}

func (s *scenario) onKey(servers, op, key string, action scripted.Action) error {
	hasKey := func(e *entry) bool { return e.Key() == key }
	return s.each(func(v *scripted.Server) { v.OnLine(op, hasKey, action) })(servers)
}

// nothingSinceDetach demands nothing after a detach that has failed, because the lock was not passed on.
func (s *scenario) nothingSinceDetach(name, d string) error {
	c := s.caller(name)
	detach := c.calls["detach"]
	if detach == nil {
		return errors.New(name + " has no detach")
	}
	r, _ := detach.Reply()
	if !r.OK {
		return nil
	}
	return s.nothingFor(c.key, s.at(detach.SentAt), seconds(d))
}

// nothingFor listens for some time, and wants no request for the key since a moment, besides those that a step has matched.
func (s *scenario) nothingFor(key string, since, listen time.Duration) error {
	var requests []*entry
	some, err := s.net.Wait(listen, func() bool {
		requests = s.net.Lines(func(e *entry) bool { return e.Key() == key && e.At >= since && !s.seen[e] })
		return len(requests) > 0
	})
	if err != nil || !some {
		return err
	}
	first := requests[0]
	seen := fmt.Sprintf("%s received %q after %s", first.Conn.Name, first.Text, span(first.At-since))
	return s.w.Fail("no request for "+key+", which another client may have resumed", seen)
}

// claimCameFirst first waits for a request that is on its way.
func (s *scenario) claimCameFirst(name string) error {
	err := s.w.Sleep(suite.AtOnce)
	if err != nil {
		return err
	}
	c := s.caller(name)
	log, _ := s.net.Log()
	for _, e := range log {
		grantsClaim := e.Kind == scripted.Answer && e.Op() == "A" && e.Key() == c.claim
		if grantsClaim {
			return nil
		}
		if e.Kind == scripted.Line && e.Key() == c.key {
			return s.w.Fail("no request for "+c.key+" without a grant of "+c.claim, e.Text)
		}
	}
	return nil
}

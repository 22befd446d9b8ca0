package cluster

import (
	"fmt"
	"strings"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// A node of higher priority may take the role back at any moment, because SPEC.md 12.1 names no delay.
// So the steps that speak to the active follow the role to such a node.

// higher returns the live nodes that have a higher priority than the active.
func (s *scenario) higher() (list []*rig.Node) {
	for _, n := range s.alive() {
		if n.ID < s.active {
			list = append(list, n)
		}
	}
	return list
}

// failback returns the node of higher priority that a redirect of the active names, or nil.
func (s *scenario) failback(where string, a lines.Answer) *rig.Node {
	for _, n := range s.higher() {
		if where == "the active" && a.Op == 'M' && a.Addr == n.Advertise {
			return n
		}
	}
	return nil
}

// tookBack reports whether a node of higher priority serves, which is then the active.
func (s *scenario) tookBack() bool {
	for _, n := range s.higher() {
		a, err := s.t.ask(n.Advertise, "A "+s.w.Key("back")+" -1 0.001", suite.Answer)
		if err == nil && (a.Op == 'A' || a.Op == 'T') {
			s.active = n.ID
			s.w.Note("", "%s has taken the role back", s.label(n.ID))
			return true
		}
	}
	return false
}

// askAll sends requests for distinct keys at once, and returns their answers in the same order.
func (s *scenario) askAll(who, where string, requests ...string) ([]lines.Answer, error) {
	c, err := s.at(who, where)
	if err != nil {
		return nil, err
	}
	for _, request := range requests {
		if err := s.sends(who, request, where); err != nil {
			return nil, err
		}
	}
	answers := make([]lines.Answer, len(requests))
	for i, request := range requests {
		answers[i], err = s.answerTo(c, request, where)
		if err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// answerTo reads the answer to a request. After a failback, it repeats the request at the new active.
func (s *scenario) answerTo(c *conn, request, where string) (lines.Answer, error) {
	a, err := c.Answer(protocol.Op(request[0]), s.w.Key(strings.Fields(request)[1]), suite.Answer)
	if err != nil {
		return a, c.Missing("an answer to "+request, err)
	}
	s.told(c.who(), a)
	if c.node == s.active {
		n := s.failback(where, a)
		if n == nil {
			return a, nil
		}
		last, err := s.becomes(n, suite.Settled)
		if err != nil {
			return a, err
		}
		if last != "" {
			return a, s.w.Fail(fmt.Sprintf("%s to serve, because the active redirects to it", s.label(n.ID)), last)
		}
	}
	if where != "the active" || a.Op != 'M' {
		return a, nil
	}
	return s.askOne(c.who(), where, request)
}

func (s *scenario) askOne(who, where, request string) (lines.Answer, error) {
	answers, err := s.askAll(who, where, request)
	if err != nil {
		return lines.Answer{}, err
	}
	return answers[0], nil
}

package server

import (
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
)

var withExit = Config{Exit: true}

// The bugs of the profile exit.
var (
	bugExitIgnored      = exitBug("exit-ignored", "4.10", "delay")
	bugExitWithoutDelay = exitBug("exit-without-delay", "4.10", "delay")
	bugExitExtends      = exitBug("exit-extends", "4.10", "never-longer")
	bugExitKeepsWaiters = exitBug("exit-keeps-waiters", "4.10", "waiter")
	bugExitEndsRecords  = exitBug("exit-ends-records", "4.10", "record")
	bugResetIsExit      = exitBug("reset-is-exit", "4.10", "reset")
	bugTrustsIndirect   = exitBug("trusts-indirect", "4.10", "indirect")
	bugForgetsRefusal   = exitBug("forgets-a-refusal", "4.10", "refusal-stays")
	bugStaysTied        = exitBug("stays-tied", "4.11", "untie")
	bugUntiesAnyToken   = exitBug("unties-any-token", "4.11", "wrong-token")

	// It also frees the keys of the scenarios that run at the same time.
	bugExitOfAllTies = add(Mutant{Name: "exit-of-all-ties", Clause: "4.10", On: withExit, Fails: []string{"S-4.10-other-tie"},
		Sometimes: []string{"S-4.10-delay", "S-4.10-never-longer", "S-4.10-reset", "S-4.10-indirect", "S-4.10-record", "S-4.11-untie"}})
)

func exitBug(name, clause, scenario string) string {
	return add(Mutant{Name: name, Clause: clause, On: withExit, Fails: []string{"S-" + clause + "-" + scenario}})
}

// lifeline is SPEC.md 4.10.
func (s *Server) lifeline(req *request, r *protocol.Request) {
	c := req.c
	direct := string(r.Key) == c.nc.RemoteAddr().String()
	tie := string(r.Nonce)
	if slices.Contains(s.indirectTies, tie) && s.bug != bugForgetsRefusal {
		direct = false
	} else if !direct {
		s.indirectTies = append(s.indirectTies, tie)
	}
	c.tie = ""
	if direct || s.bug == bugTrustsIndirect {
		c.tie, c.delay = tie, r.Lease
	}
	req.end(protocol.AppendLifeline(nil, r.Key, direct))
}

// inputEnded frees what is tied to a lifeline. It takes the end of input as proof, which is enough for the
// scenarios without TLS. A real server must ask its kernel.
func (s *Server) inputEnded(c *conn, cause error) {
	proof := errors.Is(cause, io.EOF) || s.bug == bugResetIsExit
	if c.tie == "" || !proof || s.bug == bugExitIgnored {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.bug {
	case bugExitOfAllTies:
		c.tie = protocol.TieMark
	case bugExitWithoutDelay:
		c.delay = 0
	}
	for _, k := range s.keys {
		for _, w := range slices.Clone(k.line) {
			if strings.HasPrefix(w.nonce, c.tie) && s.bug != bugExitKeepsWaiters {
				s.cancel(k, s.expect(c, 'C', k.name), w.nonce)
			}
		}
		for _, g := range k.holders() {
			exempt := g.untied || g.record && s.bug != bugExitEndsRecords
			shortens := time.Until(g.end) > c.delay || s.bug == bugExitExtends
			if strings.HasPrefix(g.nonce, c.tie) && !exempt && shortens {
				s.lease(k, g, c.delay)
			}
		}
	}
}

// untie is SPEC.md 4.11.
func (s *Server) untie(k *key, req *request, token uint64) {
	held := s.living(k, token) || s.bug == bugUntiesAnyToken && k.held != nil
	if !held {
		req.end(protocol.AppendError(nil, protocol.OpUntie, []byte(k.name), protocol.CodeNotHeld, ""))
		return
	}
	k.held.untied = s.bug != bugStaysTied
	req.end(protocol.AppendUntie(nil, []byte(k.name), token))
}

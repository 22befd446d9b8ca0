package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// handoffTimeout is for how long clients are kept waiting for a handoff at most.
const handoffTimeout = 500 * time.Millisecond

// maxLag is how many entries a successor may lack when the handoff begins.
const maxLag = 64

// handoff is the passing of the role to another node.
type handoff struct {
	to    *peer
	why   string
	began Time
	sent  bool // the engine was told
}

// handoffs has the handoff under way, and an operator's request for one at both of its ends.
//
// Clients wait during a handoff, so a failed one is followed by a pause in which they are served. A request
// ends when this node is elected again: it was made of an earlier term.
type handoffs struct {
	current   *handoff // nil: none is under way
	notBefore Time

	requested      *peer // the successor that an operator has asked this node for
	requestedUntil Time

	offeredUntil Time // this node is an operator's choice, if it is elected by then
	chosen       bool // it has got the role in that way, so there is no failback from it
}

func (h *handoffs) underWay() bool { return h.current != nil }

// sent reports whether the engine is passing the role on. It drops proposals meanwhile.
func (h *handoffs) sent() bool { return h.current != nil && h.current.sent }

func (h *handoffs) mayBegin(now Time) bool { return now >= h.notBefore }

func (h *handoffs) begin(to *peer, why string, now Time) {
	h.current = &handoff{to: to, why: why, began: now}
}

// abort gives the handoff up, and allows no other before that time.
func (h *handoffs) abort(retryAt Time) {
	h.current = nil
	h.notBefore = retryAt
}

// end is called when the node steps down. It returns the handoff by which the node has passed its role on, or nil.
func (h *handoffs) end() (done *handoff) {
	if h.sent() {
		done = h.current
	}
	h.current = nil
	return done
}

// request takes an operator's request at the active node.
func (h *handoffs) request(to *peer, now Time) {
	h.requested = to
	h.requestedUntil = now + contract.RequestLasts
}

// requestedAt returns the successor of a request that has not expired, nil if there is none.
func (h *handoffs) requestedAt(now Time) *peer {
	if now >= h.requestedUntil {
		return nil
	}
	return h.requested
}

// offer takes the active node's word that the handoff which follows is an operator's.
func (h *handoffs) offer(now Time) { h.offeredUntil = now + contract.RequestLasts }

// elected is called when this node becomes the leader.
func (h *handoffs) elected(now Time) {
	h.chosen = now < h.offeredUntil
	h.offeredUntil = 0
	h.requested, h.requestedUntil = nil, 0
}

// HandOff asks the active node to pass its role to a node, which keeps it; see contract.Member.HandOff.
func (m *Member) HandOff(now Time, to int) (id uint8, err error) {
	m.pass(now)
	defer m.step()
	switch {
	case !m.table.serves():
		return 0, contract.ErrNotActive
	case to == int(m.cfg.Self):
		return m.cfg.Self, nil
	}
	const needs = "a successor must be a member, have the lock table and a working disk with room, and reach a majority"
	err = fmt.Errorf("there is no node with the id %d in the active node's --peers: name a node of that list", to)
	if to == contract.AnyNode {
		err = errors.New("no other node can take the role: " + needs)
	}
	p := m.best(func(p *peer) bool {
		return (to == contract.AnyNode || to == int(p.id)) && m.members.counts(p.said.ID) && m.eligible(p)
	})
	if p != nil {
		m.handoffs.request(p, m.now)
		return p.id, nil
	}
	for _, p := range m.peers {
		switch {
		case to != int(p.id):
		case !m.live(p):
			err = fmt.Errorf("node %d is unreachable", to)
		default:
			err = fmt.Errorf("node %d can't take the role: %s", to, needs)
		}
	}
	return 0, err
}

// requestedSuccessor is the one that an operator has asked for, nil if there is none.
func (m *Member) requestedSuccessor() *peer {
	if p := m.handoffs.requestedAt(m.now); p != nil && m.eligible(p) {
		return p
	}
	return nil
}

// advanceHandoff lets an active node pass its role on.
func (m *Member) advanceHandoff() {
	if !m.table.serves() {
		return
	}
	m.watchStandbys()
	if !m.handoffs.underWay() {
		m.beginHandoff()
	}
	h := m.handoffs.current
	if h == nil {
		return
	}
	timedOut := m.now-h.began >= handoffTimeout
	switch {
	case timedOut && h.sent:
		m.abortHandoff(h, "the successor was not elected in time")
	case timedOut:
		m.abortHandoff(h, "the last changes were not committed in time")
	case !h.sent && !m.eligible(h.to):
		m.abortHandoff(h, "the successor can't become active now")
	case !h.sent && m.table.settled():
		// With an uncommitted change, this node would have to reset its clients when it steps down.
		h.sent = true
		if h.to == m.requestedSuccessor() {
			m.env.Send(h.to.id, []byte{payloadKeep})
		}
		m.engine.TransferLeader(h.to.said.ID)
	}
}

func (m *Member) abortHandoff(h *handoff, why string) {
	m.engine.TransferLeader(m.id) // this ends the attempt
	m.handoffs.abort(m.now + m.cfg.FailureTimeout)
	m.log(slog.LevelWarn, "handoff aborted", slog.Int("peer", int(h.to.id)), slog.String("reason", why+"; the handoff began because "+h.why))
}

// beginHandoff begins a handoff if one is due.
func (m *Member) beginHandoff() {
	to, why := m.successor()
	if to == nil || !m.handoffs.mayBegin(m.now) {
		return
	}
	if to != m.requestedSuccessor() && !m.stop.begun() {
		m.postponeFailback(to)
	}
	m.handoffs.begin(to, why, m.now)
	m.wake(m.now + handoffTimeout)
	m.setMode() // nothing changes the table from here on
}

// eligible reports whether the peer has the table, and can do at once what a member does.
func (m *Member) eligible(p *peer) bool {
	if !m.live(p) || m.now-p.heard > m.cfg.Heartbeat*5/2 || p.said.Stopping || !p.said.Eligible {
		return false
	}
	caughtUp := false
	m.engine.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == p.said.ID {
			caughtUp = pr.State == tracker.StateReplicate && pr.Match+maxLag >= m.engine.commit
		}
	})
	return caughtUp
}

// successor is the node that is to be active instead of this one.
func (m *Member) successor() (to *peer, why string) {
	if p := m.requestedSuccessor(); p != nil {
		return p, "an operator asked for it"
	}
	if m.stop.begun() {
		return m.best(m.eligible), "this node stops"
	}
	if m.ShortOfSpace() {
		return m.best(m.failbackDue), "its disk is too full"
	}
	return m.best(m.failbackDue), "a node of higher priority is back"
}

// best is the member of highest priority for which ok holds, nil if there is none. Those that are behind come last.
func (m *Member) best(ok func(*peer) bool) (best *peer) {
	for _, p := range m.peers {
		better := best == nil || (m.behind(best) && !m.behind(p))
		if better && m.members.isVoter(p.said.ID) && ok(p) {
			best = p
		}
	}
	return best
}

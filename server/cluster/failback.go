package cluster

import (
	"time"
)

const (
	// If the node fails within failbackTrial of a failback, the next failback
	// waits longer.
	failbackTrial    = 10 * time.Second
	minFailbackWait  = time.Second
	maxFailbackWait  = time.Minute
	failbackForgiven = 5 * time.Minute
)

// dampFailback is called when this node becomes active without a handoff. If it
// handed off its role in a failback a moment ago, the other node has failed, and the
// next failback waits longer.
func (h *handoffs) dampFailback(now Time, delay time.Duration) {
	if h.failbackGo == 0 {
		return
	}
	switch since := now - h.failbackGo; {
	case since < failbackTrial:
		h.failbackWait = min(max(2*h.failbackWait, minFailbackWait), max(maxFailbackWait, delay))
	case since > failbackForgiven:
		h.failbackWait = delay
	}
	h.failbackGo = 0
}

// failbackSuccessor is the node of highest priority, if it has been ready for long
// enough. A node of lower priority does not become active in the meantime.
func (m *Member) failbackSuccessor() *peer {
	reach := m.reachable()
	for _, p := range m.peers {
		if p.rank >= m.rank || m.notReady(p, reach) != "" {
			p.eligible = 0
		} else if p.eligible == 0 {
			p.eligible = m.now
		}
	}
	p := m.best(func(p *peer) bool { return p.rank < m.rank })
	if p == nil || p.eligible == 0 || m.now-p.eligible < m.handoffs.failbackWait {
		return nil
	}
	return p
}

// notReady is why there can be no failback to the peer now. reach has the nodes that
// it must be able to reach.
func (m *Member) notReady(p *peer, reach uint16) string {
	if b := m.ineligible(p); b != "" {
		return b
	}
	if p.state.Paused {
		return "was paused, and waits for answers from all nodes"
	}
	if b := m.lacks(p); b != "" {
		return b
	}
	if there := p.state.Reach | bit(p.id); there|reach != there {
		return "can't reach all nodes that this one can reach"
	}
	if m.cfg.Sync && m.epochs.cannotPersist {
		return "waits until this node can store epochs, and so follow it"
	}
	return ""
}

// reachable has the ids of this node and of those that it can reach.
func (m *Member) reachable() uint16 {
	reach := bit(m.cfg.Self)
	for _, p := range m.peers {
		if p.usable() {
			reach |= bit(p.id)
		}
	}
	return reach
}

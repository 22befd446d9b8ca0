package quorum

import "time"

// heartbeats remembers what the peers were last told of this node.
type heartbeats struct {
	sent   heartbeat // to all peers
	nextAt Time

	inHello heartbeat
	hello   []byte // its encoding; never changed, as handshakes may still read it
}

// due reports whether the state must be sent: after each interval, and at once when something has changed that
// others act on. Applied and Clock change all the time, so they wait for the interval.
func (h *heartbeats) due(state heartbeat, now Time) bool {
	state.Applied, state.Clock = h.sent.Applied, h.sent.Clock
	return state != h.sent || now >= h.nextAt
}

func (h *heartbeats) noteSent(state heartbeat, nextAt Time) { h.sent, h.nextAt = state, nextAt }

// helloOf encodes the state, unless it is that of the last call.
func (h *heartbeats) helloOf(state heartbeat) []byte {
	state.Applied = 0 // it changes all the time, and the next heartbeat has it
	if h.hello == nil || state != h.inHello {
		h.inHello, h.hello = state, state.append(nil)
	}
	return h.hello
}

// sendHeartbeats sends the state of this node to all peers, if that is due.
func (m *Member) sendHeartbeats() {
	state := m.heartbeat()
	if !m.heartbeats.due(state, m.now) {
		return
	}
	m.heartbeats.noteSent(state, m.now+m.cfg.Heartbeat)
	m.askForSnapshot()
	if m.cfg.Clients != nil {
		state.Clients = m.cfg.Clients(m.cfg.Incarnation)
	}
	for _, p := range m.peers {
		if p.out.up {
			m.env.Send(p.id, state.append(nil))
		}
	}
}

// Hello is the first message on a new connection.
func (m *Member) Hello() []byte { return m.heartbeats.helloOf(m.heartbeat()) }

// couldLead reports whether the active node may hand its role to this one.
func (m *Member) couldLead() bool {
	l := m.peerOf(m.engine.leader)
	// A learner must say so to get its vote. And renewals and releases are better than no active node.
	leaderStops := l != nil && l.said.Stopping
	anyDisk := !m.members.counts(m.id) || leaderStops
	return (anyDisk || !m.ShortOfSpace()) && m.hasTable() && !m.cannotLead() && !m.standsAside() && m.hasMajority()
}

func (m *Member) heartbeat() heartbeat {
	return heartbeat{
		ID: m.id, Empty: m.empty(), Eligible: m.couldLead(), Stalled: m.health.failed(),
		Stopping: m.stop.begun(), Role: m.Role(), Term: m.engine.term,
		Leader: m.engine.leader, Lost: m.engine.lostTerm, Applied: m.table.at, Epoch: uint64(m.epochs.known.N)<<4 | uint64(m.epochs.known.Node), Timeout: uint64(m.cfg.FailureTimeout),
		Clock: uint64(m.table.clock / time.Second), Incarnation: m.cfg.Incarnation, Peers: m.list, Volume: m.space.volume,
	}
}

package quorum

import (
	"log/slog"
	"slices"
)

// stopStage is how far the stop of the node has come.
type stopStage uint8

const (
	notStopping stopStage = iota
	// The node waits for a successor, for its table, or for the repair of its files.
	stopWaiting
	// The process may end, and its clients go to the node that is active.
	stoppedWithSuccessor
	// The process may end, and its clients are told so, as no other node is active.
	stoppedAlone
)

// stop is the orderly end of the node. Its stage only advances, so a second signal does not extend the
// stop timeout, and Environment.Done is called once.
type stop struct {
	stage    stopStage
	deadline Time
}

func (s *stop) begin(deadline Time) {
	if s.stage == notStopping {
		s.stage, s.deadline = stopWaiting, deadline
	}
}

// end ends the wait.
func (s *stop) end(hasSuccessor bool) {
	s.stage = stoppedAlone
	if hasSuccessor {
		s.stage = stoppedWithSuccessor
	}
}

func (s *stop) begun() bool      { return s.stage != notStopping }
func (s *stop) waits() bool      { return s.stage == stopWaiting }
func (s *stop) endedAlone() bool { return s.stage == stoppedAlone }

// Stop makes the node hand off its role; Environment.Done follows.
func (m *Member) Stop(now Time) {
	m.pass(now)
	m.stop.begin(m.now + m.cfg.StopTimeout)
	m.step()
}

// advanceStop lets the process end when another node is active, or none can be. It also waits for the repair of lost files.
func (m *Member) advanceStop() {
	if !m.stop.waits() {
		return
	}
	hasSuccessor := !m.table.serves() && m.clients.redirected()
	staysUp := func(p *peer) bool { return m.live(p) && !p.said.Stopping }
	awaitsSuccessor := !hasSuccessor && m.hasMajority() && slices.ContainsFunc(m.peers, staysUp)
	// The last active node tells the audit log which locks are held. It may have lost its table with its role.
	awaitsTable := !hasSuccessor && m.engine.lostTerm != 0 && m.table.at < m.applied
	if (awaitsSuccessor || awaitsTable || m.disk.repairs()) && m.now < m.stop.deadline {
		m.wake(min(m.stop.deadline, m.now+m.cfg.Heartbeat/4))
		return
	}
	if m.disk.repairs() {
		m.log(slog.LevelError, "stopping before the lost files of the log are written again",
			slog.String("hint", "the next start will report a damaged log, and says what to do: "+whatADiscardCosts))
	}
	m.stop.end(hasSuccessor)
	if !hasSuccessor {
		m.setMode()
		if len(m.peers) > 0 {
			m.log(slog.LevelWarn, "no node can take over", slog.String("reason", "no majority is left without this node; the locks stay on the disks"))
		}
	}
	m.env.Done()
}

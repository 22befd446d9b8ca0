package cluster

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/replication"
)

const (
	// retryStore is the pause after an epoch could not be stored.
	retryStore = time.Second
	// tryStoreEvery is how often the disk is tested.
	tryStoreEvery = time.Minute
)

// purpose is what an epoch is taken for.
type purpose uint8

const (
	noPurpose purpose = iota
	toPromote
	toPrepare
	toOvertake // a higher one is known
	toReserve  // the tokens of the present one run out
	toRenew    // a peer may have used one that nobody remembers
	toTestDisk // after a failed write
)

// learn notes an epoch that another node knows.
func (m *Member) learn(e replication.Epoch) {
	if m.role == Active && m.epoch.Less(e) && e != m.ahead {
		m.sawHigherEpoch = true
	}
	if m.known.Less(e) {
		m.known = e
		m.tried = max(m.tried, e.N)
	}
}

// topEpoch is the highest epoch that this active node uses, or has taken to use
// next.
func (m *Member) topEpoch() replication.Epoch {
	if m.epoch.Less(m.ahead) {
		return m.ahead
	}
	return m.epoch
}

// storeKnown stores the highest known epoch: this node must choose a higher one
// even if all other nodes are lost.
//
// It stores the same epoch again from time to time to test the disk. Otherwise a
// full disk would show only when this node has to become active. After a failure to
// take an epoch the test waits for a second, so that another node becomes active.
func (m *Member) storeKnown() {
	if m.storing || m.taking != noPurpose || m.now < m.storeAt {
		return
	}
	switch {
	case m.stored.Less(m.known), m.known.N > 0 && (m.cannotPersist && m.now >= m.takeAt || m.now >= m.tryAt):
		m.storing = true
		m.do().StoreEpoch(m.known)
	case m.cannotPersist && m.role != Active:
		m.takeEpoch(toTestDisk)
	}
}

// StoredEpoch reports the result of StoreEpoch.
func (m *Member) StoredEpoch(now Time, e replication.Epoch, err error) {
	m.advanceClock(now)
	m.storing = false
	m.tryAt = m.now + tryStoreEvery
	if err != nil {
		m.storeAt = m.now + retryStore
	} else if m.stored.Less(e) {
		m.stored = e
	}
	m.notePersisted(err)
	m.step()
}

func (m *Member) notePersisted(err error) {
	switch {
	case err != nil && !m.cannotPersist:
		m.cannotPersist = true
		text := "an epoch can't be stored: this node can't become active"
		if m.role == Active {
			text = "an epoch can't be stored: this node serves no longer than its tokens last"
		}
		m.log(slog.LevelError, text, slog.Any("error", err))
	case err == nil && m.cannotPersist:
		m.cannotPersist = false
		m.log(slog.LevelInfo, "epochs can be stored again")
	}
}

// mayAck reports whether applied records may be acknowledged. The epochs among
// them must be on disk first.
func (m *Member) mayAck() bool { return !m.stored.Less(m.known) }

// takeEpoch starts to take an epoch, and reports whether it could.
func (m *Member) takeEpoch(why purpose) bool {
	if m.taking != noPurpose || m.now < m.takeAt {
		return false
	}
	m.taking = why
	m.takeOp++
	m.do().TakeEpoch(m.takeOp, m.tried, why == toRenew)
	return true
}

// TookEpoch reports the result of TakeEpoch. The number is not used again, even
// after an error.
func (m *Member) TookEpoch(now Time, op uint64, e replication.Epoch, start uint32, err error) {
	m.advanceClock(now)
	if op != m.takeOp {
		return
	}
	why := m.taking
	m.taking = noPurpose
	m.tried = max(m.tried, e.N)
	if err != nil {
		m.takeAt = m.now + retryStore
	} else if m.stored.Less(e) {
		m.stored, m.tryAt = e, m.now+tryStoreEvery
	}
	m.notePersisted(err)
	switch why {
	case toPromote:
		m.candidateStored(e, start, err)
	case toPrepare:
		m.preparedStored(e, start, err)
	default:
		m.activeStored(why, e, start, err)
	}
	m.step()
}

// activeStored lets an active node use a further epoch that it has taken.
func (m *Member) activeStored(why purpose, e replication.Epoch, start uint32, err error) {
	switch {
	case m.role != Active:
		return
	case err != nil && why == toReserve:
		m.handoffAfter = 0 // another node must take over soon
		return
	case err != nil || e.N == 0:
		return
	case why == toReserve:
		if m.ahead.N != 0 {
			m.epoch = m.ahead // its tokens run out now
		}
		m.ahead, m.wantNext = e, false
	case e.Less(m.known):
		m.sawHigherEpoch = true // a higher one has turned up since
		return
	default:
		m.epoch, m.ahead, m.sawHigherEpoch = e, replication.Epoch{}, false
	}
	m.learn(e)
	m.do().UseEpoch(e, start, why == toReserve)
	m.log(slog.LevelInfo, "took an epoch", slog.Uint64("epoch", uint64(e.N)), slog.String("reason", map[purpose]string{
		toOvertake: "a higher one was known", toReserve: "to have one ahead of need", toRenew: "a node came without an epoch file",
	}[why]))
}

// WantEpoch reports that 7/8 of the tokens of the epoch are used.
func (m *Member) WantEpoch(now Time) {
	m.advanceClock(now)
	m.wantNext = true
	m.step()
}

// updateEpoch takes a new epoch when this node does not use the highest known
// one, and when its tokens run out.
func (m *Member) updateEpoch() {
	if m.unconfirmed {
		return
	}
	switch {
	case m.sawHigherEpoch:
		// Of two active nodes the one of lower priority is about to step down.
		// Until then they would take ever higher epochs in turn.
		if !m.higher && !m.activeComing() {
			m.takeEpoch(toOvertake)
		}
	case m.wantNext:
		m.takeEpoch(toReserve)
	default:
		m.renew()
	}
}

// renewAfter lets the second pass in which the peer has started. An epoch that it
// used before is not above that second.
const renewAfter = time.Second + 10*time.Millisecond

// renew takes an epoch from the clock when a peer has started without an epoch
// file: it may have used one that no node remembers. If the known epochs are ahead
// of the clock, they are above that one too. Going further ahead would do harm:
// nodes that all lose their disks could choose lower epochs than before.
func (m *Member) renew() {
	if !m.epochForgotten(renewAfter) || !m.takeEpoch(toRenew) {
		return
	}
	for _, p := range m.peers {
		if p.reached == live && m.now-p.began > renewAfter {
			p.renewedFor = p.incarnation
		}
	}
}

// epochForgotten reports whether a peer has run for longer than d that started without
// an epoch file, and for which no epoch was taken yet.
func (m *Member) epochForgotten(d time.Duration) bool {
	for _, p := range m.peers {
		if p.reached == live && p.state.NoSavedEpoch && p.renewedFor != p.incarnation && m.now-p.began > d {
			return true
		}
	}
	return false
}

package quorum

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
)

// retryEpochAfter is the pause after an epoch could not be stored.
const retryEpochAfter = time.Second

// epochs has the highest epoch that the node knows, and the one that it has stored for its next tokens.
//
// Tokens must rise from one active node to the next. So the known epoch never falls, and a stored epoch
// is used only once, and only while it is above the known one.
type epochs struct {
	known replication.Epoch

	next  replication.Epoch // stored and not used yet; zero: there is none
	start uint32            // the tokens of next come after this sequence number

	pending     uint64 // the number of the request under way; 0: none
	requests    uint64
	wantedSince Time // of the first request after the last success; 0: none
	retryAt     Time
	failed      bool // the last request has failed
}

// learn takes an epoch that some node has used.
func (e *epochs) learn(used replication.Epoch) {
	if e.known.Less(used) {
		e.known = used
	}
}

// hasNext reports whether an epoch is stored that no known epoch has overtaken.
func (e *epochs) hasNext() bool { return e.known.Less(e.next) }

// useNext gives out the stored epoch. The caller must have checked hasNext.
func (e *epochs) useNext() (epoch replication.Epoch, start uint32) {
	epoch = e.next
	e.next = replication.Epoch{}
	e.learn(epoch)
	return epoch, e.start
}

// request returns the number of a new request, unless one is under way or has just failed.
func (e *epochs) request(now Time) (op uint64, ok bool) {
	if e.pending != 0 || now < e.retryAt {
		return 0, false
	}
	e.requests++
	e.pending = e.requests
	if e.wantedSince == 0 {
		e.wantedSince = now
	}
	return e.pending, true
}

// fail ends the request under way. It reports whether this is the first failure since the last success.
func (e *epochs) fail(now Time) (first bool) {
	first = !e.failed
	e.pending = 0
	e.failed = true
	e.retryAt = now + retryEpochAfter
	return first
}

// succeed ends the request under way. The epoch is of no use if another node has taken a higher one meanwhile.
func (e *epochs) succeed(stored replication.Epoch, start uint32) (usable bool) {
	e.pending = 0
	e.failed = false
	e.wantedSince = 0
	if !e.known.Less(stored) {
		return false
	}
	e.next, e.start = stored, start
	return true
}

// stalled reports whether no epoch could be stored for stallAfter.
func (e *epochs) stalled(now Time) bool { return e.wantedSince != 0 && now-e.wantedSince > stallAfter }

// takeEpoch asks for an epoch above all known ones.
func (m *Member) takeEpoch() {
	if op, ok := m.epochs.request(m.now); ok {
		m.env.TakeEpoch(op, m.epochs.known.N, false)
	}
}

// TookEpoch answers Environment.TakeEpoch; see contract.Member.TookEpoch.
func (m *Member) TookEpoch(now Time, op uint64, e replication.Epoch, start uint32, err error) {
	m.pass(now)
	defer m.step()
	if op != m.epochs.pending {
		return
	}
	if err != nil {
		if first := m.epochs.fail(m.now); first {
			m.log(slog.LevelError, "an epoch can't be stored", slog.Any("error", err))
		}
		return
	}
	usable := m.epochs.succeed(e, start)
	if usable && m.table.serves() {
		m.table.useAhead(m.epochs.useNext())
	}
}

// WantEpoch reports that most tokens of the present epoch are used.
func (m *Member) WantEpoch(now Time) {
	m.pass(now)
	if m.table.serves() {
		m.takeEpoch()
	}
	m.step()
}

package cluster

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// peer is another node as this one sees it.
type peer struct {
	id   uint8
	rank int // 0 is the highest priority; nodes that this one does not list come last

	out, in  link
	dialing  bool
	dialed   Time // when the last dial began
	nextDial Time

	incarnation, before uint64        // of the present process, and of the one before it
	known               bool          // state is of this incarnation
	advertise, list     string        // its address and its list of peers, from its latest hello
	peers               contract.List // that list, nil if it is unknown
	differs             []string      // settings that differ, as logged
	state               Heartbeat     // its latest one
	mismatch            bool          // its list of peers is incompatible
	clockAhead          int64         // seconds by which its clock was ahead of this node's in that heartbeat
	speaks, toldVersion int           // see version.go

	heard       Time // when the last message or data came
	silentSince Time // see silence
	pausedAt    Time // when it last said that it was paused
	echo        Time // when this node sent the latest heartbeat that the peer has echoed
	beatHeard   Time // when its last heartbeat came
	backAt      Time // when one last came after a gap
	theirBeat   uint64
	theirAsk    uint64
	answerNow   bool
	beatAt      Time // when the next heartbeat is due

	refused            bool // it refused the last dial
	unanswered         bool // the last dial that failed had no answer; refused is of the one before then
	ended              bool // its kernel closed a link, and none has come up since
	refusedAt          Time
	incompatible       Time // when it last answered a dial and no link came of it
	loggedIncompatible bool
	began              Time // when this incarnation was first heard
	upAt               Time // when the last connection came up
	duplicate          *duplicate
	wrong              uint64 // the process that used the id from a wrong address, as logged
	oneWay             bool   // it timed out on an open connection; ignore it until heartbeats flow both ways
	reached            reach  // when the rules were last applied
	linked             bool   // as logged

	// The stream from this node to the peer.
	join     *Join // requested, but not started
	feeding  uint64
	acked    replication.Position
	joinFrom Time // earliest start
	joinWait time.Duration
	fedSince Time
	ackedAt  Time // when it last acknowledged something
	starved  bool // it is live and receives no data, as logged

	// See insync.go and handoff.go.
	behind     Time // since when it has lacked the record at target, 0 if it lacks none
	target     uint64
	troubledAt Time             // when it last lagged for a sync timeout, or was out of reach
	drops      contract.Backoff // how often it has ceased to be in sync
	eligible   Time             // since when a failback to it is possible
	renewedFor uint64           // the incarnation without an epoch file that an epoch was taken for
	failbacks  contract.Backoff // how often it has failed soon after this node gave it the role

	// See sure.go and absent.go.
	readsStanding, toldStanding bool
	standing                    Standing // its latest one
	usableAt                    Time     // when any process of it last was
	inSyncFrom                  uint64   // no change after this position was answered without it
	leavingSince                Time     // since when it is told that it is out, although it is in sync; 0: it is not
	leavingBeat                 uint64   // the first heartbeat that says so
	delays                      delays
	hasTableSince               Time // when it first acknowledged a position of the term

	hadTable, descends, toldDescent bool // see common.go

	apartSince Time             // since when this active node has seen it with another table; 0: it does not
	merged     bool             // it is diverged, and this node has merged its table
	merges     contract.Backoff // how often that has failed
}

// duplicate is a second process with the id of a peer. The first one may be dead.
type duplicate struct {
	link  link
	hello *Hello
	at    Time // of the last heartbeat before it came
}

// link is one connection.
type link struct {
	up  bool
	gen uint64
}

// reach is whether a peer is reachable.
type reach uint8

const (
	undecided reach = iota
	live            // it has echoed a heartbeat that was sent within the failure timeout
	gone            // its process has ended, or it was silent for longer than that
)

func (m *Member) reach(p *peer) reach {
	known := p.known && (p.toldStanding || !m.exchangesStanding(p))
	if p.out.up && p.in.up && known && p.echo > 0 && m.now-p.echo <= m.cfg.FailureTimeout {
		return live
	}
	if p.died() && !p.in.up && !p.out.up {
		return gone
	}
	if m.incompatiblePeer(p) && m.hasNoTable() {
		// It may serve clients. There is no link because settings differ, most
		// likely those of this node, which has just started. A node with a table
		// ignores such a peer: otherwise any process at the address of a peer
		// could prevent a failover.
		return undecided
	}
	if p.oneWay {
		return gone
	}
	limit := m.cfg.FailureTimeout
	if !p.known {
		// Nothing was heard of it since this node started.
		switch {
		case p.out.up || p.in.up:
			limit = 3 * m.cfg.FailureTimeout
		case m.hasNoTable() && !m.cameBackInTime():
			limit = m.cfg.StartupTimeout
		default:
			limit = min(limit, m.cfg.StartupTimeout) // a long startup timeout must not delay a failover
		}
	}
	if p.silence(m.now) > limit {
		return gone
	}
	return undecided
}

// silence is for how long this node has run without a sign of the peer. A pause moves silentSince forward.
func (p *peer) silence(now Time) time.Duration {
	return now - max(p.echo, p.began, p.upAt, p.silentSince)
}

// usable reports whether the peer is live and has a compatible list of peers.
func (p *peer) usable() bool { return p.reached == live && !p.mismatch }

// died reports whether the peer's process has ended: it refuses connections, and
// its kernel has closed a link in good order, if there was one. A firewall may
// refuse connections and reset links, but it does not close them in good order.
func (p *peer) died() bool { return p.refused && (p.ended || !p.known) }

// incompatiblePeer reports whether the peer is incompatible: it answers dials, but no link
// comes of it, as settings differ, or as it knows an active node and does not dial
// this one. The last answer may be two failure timeouts old, as a dial may take one.
func (m *Member) incompatiblePeer(p *peer) bool {
	return p.reached != live && p.incompatible > 0 && m.now-p.incompatible <= 2*m.cfg.FailureTimeout
}

// hasNoTable reports whether this node has no table of any term, or only the one from its disk, as after its start.
func (m *Member) hasNoTable() bool {
	empty := m.Position() == (replication.Position{}) && !m.actions.Diverged()
	return m.role != contract.Active && (empty || m.isRestored())
}

// checkLinks dials peers without a link, and resets silent links. A message that such a
// link delivered late, such as a Go, would do harm.
func (m *Member) checkLinks() {
	for _, p := range m.peers {
		was := p.reached
		p.reached = m.reach(p)
		if p.usable() {
			p.usableAt = m.now
		}
		switch {
		case p.reached == live:
			p.oneWay, p.incompatible, p.loggedIncompatible = false, 0, false
			if !p.linked {
				m.log(slog.LevelInfo, "peer connected", slog.Int("peer", int(p.id)), slog.String("role", p.state.Role.String()))
			}
			p.linked = true
			m.noteStarved(p)
		case p.reached == gone && was != gone:
			p.loggedIncompatible = false
			if m.election.deciding && was == live && m.now-m.election.asked > m.witnessFor() {
				m.election.staleAnswers = true // the other peers answered while it was silent
			}
			if p.out.up || p.in.up {
				// Otherwise a one-way link would make the peer undecided again and
				// again, and no node would become active.
				p.oneWay = !p.linked
				m.cut(p)
			}
			if p.linked {
				m.log(slog.LevelWarn, "peer unreachable", slog.Int("peer", int(p.id)),
					slog.Bool("refused", p.died()), slog.Duration("silent", (m.now-max(p.echo, p.began)).Round(time.Millisecond)))
			}
			p.linked = false
			m.unlink(p)
			m.adoptDuplicate(p)
		case p.reached == undecided && p.out.up && m.incompatiblePeer(p) && m.now-max(p.upAt, p.incompatible) > m.cfg.FailureTimeout:
			m.cut(p) // the next dial shows whether it still answers
		}
		if !p.out.up && !p.dialing && m.now >= p.nextDial {
			p.dialing, p.dialed = true, m.now
			m.do().Dial(p.id, m.Addr(p.id))
		}
	}
}

// unlink ends what depends on the link.
func (m *Member) unlink(p *peer) {
	m.stopStream(p)
	p.join = nil
	p.eligible = 0
	p.merged, p.toldDescent = false, false
	if m.follow != nil && m.follow.peer == p.id {
		m.follow = nil
	}
	if m.handoffs.prepared != nil && m.handoffs.prepared.from == p.id {
		m.handoffs.prepared = nil
	}
}

// reset is cut for any id.
func (m *Member) reset(id uint8) {
	if p := m.byID[id]; p != nil {
		m.cut(p)
		return
	}
	m.do().Cut(id)
}

func (m *Member) cut(p *peer) {
	m.do().Cut(p.id)
	p.out.up, p.in.up, p.dialing = false, false, false
	p.nextDial = m.now
	m.unlink(p)
}

func (m *Member) linkUp(id uint8, out bool, gen uint64, hello *Hello) {
	p := m.byID[id]
	if p == nil {
		if id == m.cfg.Self {
			return
		}
		p = m.addUnlisted(id)
	}
	advertise, list := string(hello.Advertise), string(hello.Peers)
	if i, ok := m.cfg.Peers.Index(id); ok && contract.Canonical(m.cfg.Peers[i].Addr) != contract.Canonical(advertise) {
		if err := m.listConflict(list); err != nil && m.role == contract.Joining {
			m.failList(id, list, err)
		}
		if p.wrong != hello.Incarnation {
			p.wrong = hello.Incarnation
			m.log(slog.LevelError, "peer uses the id of another node", slog.Int("id", int(id)),
				slog.String("address", advertise), slog.String("theirs", list), slog.String("ours", m.list))
		}
		if out {
			// It runs at the address that this node's list has for another one.
			m.cut(p)
			p.nextDial = m.now + time.Second
		}
		return
	}
	if p.incarnation != hello.Incarnation {
		switch stale := p.out.up; {
		case out && hello.Incarnation == p.before && p.dialed <= p.began:
			// The dial is older than the process that came after this one.
			m.cut(p)
			return
		case out:
			r := p.duplicate
			m.newIncarnation(p, hello.Incarnation)
			if r != nil && r.hello.Incarnation == hello.Incarnation {
				p.in = r.link
			}
		case hello.Incarnation == p.before:
			return // the process may have dialed before it died; only an answer proves that it runs
		case stale && m.now-p.echo <= m.cfg.FailureTimeout:
			// Either the known process has died, or two run with one id. Its answer
			// to the next heartbeat will show.
			p.duplicate, p.answerNow = &duplicate{link{true, gen}, hello, Time(m.beat)}, true
			return
		default:
			m.newIncarnation(p, hello.Incarnation)
			if stale {
				m.cut(p) // the connection is to the process before
				return
			}
		}
	}
	l := &p.in
	if out {
		l = &p.out
		p.dialing = false
		// The peer has answered the handshake, so it ran after the dial began.
		p.echo = max(p.echo, p.dialed)
		if hello.Role == contract.Active || hello.Sees != 0 {
			p.incompatible = m.now // until the link is live; it may never be
		}
	}
	l.up, l.gen = true, gen
	p.upAt = m.now
	p.refused, p.ended = false, false
	p.heard = m.now
	p.answerNow = true
	p.nextDial = m.now
	m.receiveHello(p, hello)
}

// newIncarnation forgets what the previous process of the peer has said.
func (m *Member) newIncarnation(p *peer, incarnation uint64) {
	if p.incarnation != 0 {
		if incarnation == p.before {
			// The older process still runs, so there are two.
			m.do().Ban(p.incarnation)
			m.log(slog.LevelError, "duplicate node id: rejected the newer process", slog.Int("peer", int(p.id)))
		}
		p.in.up, p.out.up = false, false
		m.unlink(p)
	}
	*p = peer{
		id: p.id, rank: p.rank, out: p.out, in: p.in, dialing: p.dialing, dialed: p.dialed,
		incarnation: incarnation, before: p.incarnation, began: m.now, reached: p.reached, linked: p.linked,
		joinWait: p.joinWait, renewedFor: p.renewedFor, speaks: p.speaks, failbacks: p.failbacks,
		readsStanding: p.readsStanding, usableAt: p.usableAt,
	}
	m.actions.ForgetSharedWith(p.id)
	m.election.forgive(p.id)
	m.election.failedDonors &^= bit(p.id)
}

func (m *Member) linkDown(id uint8, out bool, gen uint64, ended bool) {
	p := m.byID[id]
	if p == nil {
		return
	}
	l := &p.in
	if out {
		l = &p.out
	} else if p.duplicate != nil && p.duplicate.link.gen == gen {
		p.duplicate.link.up = false
	}
	if !l.up || l.gen != gen {
		return
	}
	l.up = false
	p.ended = p.ended || ended
	if out {
		p.nextDial = m.now // shows at once whether the process still runs
	}
	m.unlink(p)
	if out {
		m.adoptDuplicate(p)
	}
}

// adoptDuplicate replaces a process that no longer answers by the second one with
// its id.
func (m *Member) adoptDuplicate(p *peer) {
	r := p.duplicate
	if r == nil {
		return
	}
	m.newIncarnation(p, r.hello.Incarnation)
	p.in = r.link
	p.refused = false
	m.receiveHello(p, r.hello)
}

func (m *Member) dialFailed(id uint8, refused, incompatible bool) {
	p := m.byID[id]
	if p == nil || !p.dialing {
		return
	}
	p.dialing = false
	if p.dialed < m.resumedAt {
		// The result is from before this node was paused.
		p.nextDial = m.now
		return
	}
	p.nextDial = m.now + m.cfg.Heartbeat/2
	p.unanswered = !refused && !incompatible
	if refused {
		p.refused, p.refusedAt = true, m.now
	} else if incompatible {
		p.refused, p.incompatible = false, m.now
	}
}

package quorum

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// peer is another node of the list, or a guest.
type peer struct {
	id      uint8
	rank    int
	out, in link // the connection that this node dialed, and the one that the peer dialed

	guestAddr string // empty for a listed node

	dialing bool
	dialAt  Time
	ended   bool // a connection was closed in good order, as when a process ends
	gone    bool // its process has ended

	process    uint64 // incarnation of the process that this node dialed
	suspect    uint64 // that of another one that has connected since
	duplicates int    // how often it has
	suspectAt  Time   // when it last has

	heard        Time // when the last message came
	said         heartbeat
	saidAt       Time
	incompatible Time     // when it last answered a dial and no link came of it
	differs      []string // settings that should be the same
	speaks       int      // the highest cluster version that it allows

	acked    Time // active node: when it last answered in this term
	upToDate Time // active node: when it last had all committed entries
	failback failback

	// Leader: the last entry that it has acknowledged, and when it last did so or lacked nothing.
	match     uint64
	matchedAt Time

	// The last message that only tells how much is committed. It waits for the next entries, for
	// commitDelay at most: under load, every one would cost both nodes as much as an entry.
	commits  *pb.Message
	commitAt Time
}

const commitDelay = 5 * time.Millisecond

type link struct {
	up  bool
	gen uint64
}

// queue has the frames for a peer that the writer of its connection fetches.
type queue struct {
	mu  sync.Mutex // guards all below
	buf bytes.Buffer
}

// maxQueue is how many bytes wait for a peer. What does not fit is dropped: the engine sends it
// again.
const maxQueue = 8 << 20

func (m *Member) live(p *peer) bool {
	return p.out.up && p.in.up && m.now-p.heard < m.cfg.FailureTimeout
}

// peerOf returns the peer with the identity, nil if there is none now.
func (m *Member) peerOf(id uint64) *peer {
	if p := m.byNode[nodeOf(id)]; p != nil && p.said.ID == id {
		return p
	}
	return nil
}

// links dials the peers without a connection.
func (m *Member) links() {
	for _, p := range m.peers {
		if p.commits != nil && m.now >= p.commitAt {
			m.send(p.commits)
		}
		if !p.out.up && !p.dialing && m.now >= p.dialAt {
			p.dialing = true
			m.env.Dial(p.id, m.Addr(p.id))
		}
		if (p.out.up || p.in.up) && m.now-p.heard >= m.cfg.FailureTimeout {
			m.log(slog.LevelWarn, "peer unreachable", slog.Int("peer", int(p.id)), slog.Bool("refused", false))
			m.cut(p) // nothing that is old then arrives on it
		}
		if m.dialedEarlierProcess(p) {
			m.cut(p)
		}
	}
}

// dialedEarlierProcess reports whether the connection that this node has dialed leads to a process that has been replaced.
// After a power cut nothing may close it. The new process keeps the link from being silent, but gets no message, so it
// could never take the role. If the dialed process still ran, it would have connected again by now.
func (m *Member) dialedEarlierProcess(p *peer) bool {
	replaced := p.said.Incarnation == p.suspect && p.suspect != p.process
	return p.out.up && p.in.up && replaced && m.now-p.suspectAt >= m.cfg.FailureTimeout
}

func (m *Member) cut(p *peer) {
	m.env.Cut(p.id)
	m.lost(p, &p.out)
	m.lost(p, &p.in)
	p.dialing = false
}

func (m *Member) lost(p *peer, l *link) {
	l.up = false
	p.commits = nil
	q := &m.queues[p.id]
	q.mu.Lock()
	q.buf = bytes.Buffer{}
	q.mu.Unlock()
	if p.said.ID != 0 {
		m.engine.ReportUnreachable(p.said.ID)
	}
}

// LinkUp reports a connection whose handshake is complete; see contract.Member.LinkUp.
func (m *Member) LinkUp(now Time, id uint8, out bool, gen uint64, hello []byte) error {
	m.pass(now)
	defer m.step()
	said, err := decodeHeartbeat(hello)
	p := m.byNode[id]
	if p == nil && err == nil && !out {
		p = m.admitGuest(id, said.Peers)
	}
	if p == nil {
		m.env.Cut(id)
		return nil
	}
	if err == nil {
		err = m.compatible(said.Peers)
	}
	if err != nil {
		m.cut(p)
		if out { // else a peer that dials again and again would keep this node from dialing
			p.dialAt, p.incompatible = m.now+m.cfg.Heartbeat, m.now
		}
		return err
	}
	l := &p.in
	if out {
		l, p.dialing = &p.out, false
		p.process = said.Incarnation
	} else if p.out.up && said.Incarnation != p.process {
		// A restarted process may connect before the connection with the one before it is closed.
		// Two that run replace each other's connections again and again.
		if p.suspect != said.Incarnation {
			p.suspect, p.duplicates = said.Incarnation, 0
		}
		p.suspectAt = m.now
		switch p.duplicates++; p.duplicates {
		case 2: // after a power cut that connection may never be closed, so only a new dial tells who is at the address
			m.cut(p)
			return nil
		case 3:
			m.env.Ban(said.Incarnation)
			m.log(slog.LevelError, "duplicate node id: rejected the process that is not at the listed address", slog.Int("peer", int(id)))
		}
	}
	*l = link{true, gen}
	p.heard, p.gone, p.ended = m.now, false, false
	if out {
		p.incompatible = 0
	}
	if out && said.Peers != m.list {
		m.log(slog.LevelWarn, "lists of peers differ, but are compatible", slog.Int("peer", int(id)),
			slog.String("ours", m.list), slog.String("theirs", said.Peers))
	}
	m.hear(p, said)
	if p.out.up && p.in.up {
		m.log(slog.LevelInfo, "peer connected", slog.Int("peer", int(id)))
	}
	return nil
}

// compatible returns why a peer's list conflicts with this node's, nil if it does not.
func (m *Member) compatible(list string) error {
	if list == m.list {
		return nil
	}
	theirs, err := contract.Parse(list)
	if err != nil {
		return err
	}
	return contract.Compatible(m.cfg.Peers, theirs)
}

// LinkDown reports the end of a connection; see contract.Member.LinkDown.
func (m *Member) LinkDown(now Time, id uint8, out bool, gen uint64, ended bool) {
	m.pass(now)
	defer m.step()
	p := m.byNode[id]
	if p == nil {
		return
	}
	l := &p.in
	if out {
		l = &p.out
	}
	if !l.up || l.gen != gen {
		return
	}
	m.lost(p, l)
	p.ended = p.ended || ended
	p.dialAt = m.now
}

// DialFailed reports that a peer could not be reached; see contract.Member.DialFailed.
func (m *Member) DialFailed(now Time, id uint8, refused, incompatible bool) {
	m.pass(now)
	defer m.step()
	p := m.byNode[id]
	if p == nil {
		return
	}
	p.dialing, p.dialAt = false, m.now+m.cfg.Heartbeat
	if refused && (p.ended || p.said.ID == 0) && !p.gone {
		p.gone = true
		if p.said.ID != 0 {
			m.log(slog.LevelWarn, "peer unreachable", slog.Int("peer", int(id)), slog.Bool("refused", true))
		}
	}
	if refused {
		p.incompatible = 0
	} else if incompatible {
		p.incompatible = m.now
	}
}

// incompatiblePeer reports whether the peer answers dials, but no link is possible. The
// runtime knows the cause.
func (m *Member) incompatiblePeer(p *peer) bool {
	return p.incompatible > 0 && m.now-p.incompatible <= 2*m.cfg.FailureTimeout
}

// Receive takes a message from a peer. It does not keep the payload.
func (m *Member) Receive(now Time, id uint8, payload []byte) {
	m.pass(now)
	defer m.step()
	p := m.byNode[id]
	if p == nil || len(payload) == 0 {
		return
	}
	p.heard = m.now
	var err error
	if payload[0] == payloadRaft {
		err = decodeRaft(payload, func(msg *pb.Message) { m.receive(p, msg) })
	} else if payload[0] == payloadKeep {
		m.handoffs.offer(m.now)
	} else if payload[0] == payloadSnapshot {
		err = m.askedForSnapshot(payload)
	} else {
		var said heartbeat
		if said, err = decodeHeartbeat(payload); err == nil {
			m.hear(p, said)
		}
	}
	if err != nil {
		m.log(slog.LevelError, "can't read a peer's message", slog.Int("peer", int(id)))
		m.cut(p)
	}
}

func (m *Member) hear(p *peer, said heartbeat) {
	if said.Role == contract.Active && p.said.Role != contract.Active {
		m.seen = seen{said.ID, said.epoch()}
	}
	if m.campaign.leaderless() && said.Leader == 0 && p.said.Leader != 0 {
		// It may have refused to vote, as it had not noticed the end of the leader.
		m.campaign.bringForward(m.now + m.turn())
	}
	if said.ID != p.said.ID {
		p.match = 0
	}
	if said.Role == contract.Active {
		p.failback.tries, p.failback.tryAfter = 0, 0
	}
	p.said, p.saidAt = said, m.now
	if said.ID == m.engine.leader {
		m.checkList(said.Applied)
	}
	m.epochs.learn(said.epoch())
	before := p.differs
	p.differs = m.differences(&said)
	for _, text := range p.differs {
		if !slices.Contains(before, text) {
			m.log(slog.LevelWarn, "peer has different settings", slog.Int("peer", int(p.id)), slog.String("difference", text))
		}
	}
}

// differences returns the settings that should be the same on the peer and are not.
func (m *Member) differences(said *heartbeat) (all []string) {
	if theirs := time.Duration(said.Timeout); theirs != m.cfg.FailureTimeout {
		all = append(all, fmt.Sprintf("--failure-timeout is %v there and %v here: use the same on all nodes", theirs, m.cfg.FailureTimeout))
	}
	// The first message of a connection has no digests.
	if m.cfg.Clients != nil && said.Clients != [2]uint64{} {
		ours := m.cfg.Clients(said.Incarnation)
		if !slices.ContainsFunc(said.Clients[:], func(d uint64) bool { return d != 0 && slices.Contains(ours[:], d) }) {
			all = append(all, "clients need another secret or certificate there than here, or have other accounts: use the same --secret-file, --accounts-file and --tls-client-ca on all nodes, or clients are refused after a failover")
		}
	}
	return all
}

// send sends a message of the engine. Entries and snapshots go on the connection for data, and
// what follows them too, as the engine takes messages in another order for lost ones.
func (m *Member) send(msg *pb.Message) {
	p := m.peerOf(msg.GetTo())
	if p == nil || !p.out.up {
		m.engine.ReportUnreachable(msg.GetTo())
		return
	}
	if msg.GetType() == pb.MsgPreVoteResp && msg.GetReject() {
		m.refusedVote(p)
	}
	if msg.GetType() == pb.MsgHeartbeat {
		if term, err := m.storage.Term(msg.GetCommit()); err == nil {
			msg.LogTerm = &term // see checkLog
		}
	}
	if t := msg.GetType(); t != pb.MsgApp && t != pb.MsgSnap {
		m.env.Send(p.id, appendRaft([]byte{payloadRaft}, msg))
		return
	}
	if msg.GetType() == pb.MsgApp && len(msg.GetEntries()) == 0 && m.now < p.commitAt {
		p.commits = msg
		m.wake(p.commitAt)
		return
	}
	p.commits, p.commitAt = nil, m.now+commitDelay
	q := &m.queues[p.id]
	q.mu.Lock()
	fits := p.in.up && q.buf.Len() < maxQueue
	if fits {
		q.buf.Write(appendRaft(q.buf.AvailableBuffer(), msg))
	}
	q.mu.Unlock()
	if !fits {
		m.engine.ReportUnreachable(msg.GetTo())
		return
	}
	m.env.Kick(p.id)
}

// Next appends the next frame for the peer to buf; see contract.Member.Next. It is safe for
// concurrent use.
func (m *Member) Next(id uint8, most int, buf []byte) (frame []byte, ok bool, overrun uint64) {
	q := &m.queues[id]
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := q.buf.Bytes()
	if len(queued) == 0 {
		return buf, false, 0
	}
	end := 0
	for end < len(queued) {
		next := end + sizeOfNext(queued[end:])
		if end > 0 && next > most {
			break
		}
		end = next
	}
	buf = append(append(buf, payloadRaft), q.buf.Next(end)...)
	if q.buf.Len() == 0 {
		q.buf.Reset()
	}
	return buf, true, 0
}

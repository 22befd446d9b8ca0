package quorum

import (
	"cmp"
	"iter"
	"log/slog"
	"math"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
)

var _ contract.Member = (*Member)(nil)

// Time is the node's monotonic clock.
type Time = contract.Time

// Environment is the network, the disk and the process around a [Member]. No method blocks, and
// none calls the member back.
type Environment interface {
	contract.Environment

	// Write appends a batch to the log on the disk; the index is that of its last entry. Compact
	// begins a new file with the head, and removes what has only entries up to the index.
	// Written follows when all is synced. If that fails the process must end: what is on the
	// disk is unknown then. The batch is valid until Written.
	Write(index uint64, batch []byte)
	Compact(index uint64, head []byte)

	// Wake calls Tick after the duration. It may be called by any goroutine.
	Wake(after time.Duration)
}

// Table is a contract.Table that can also end the connections of all clients.
type Table interface {
	contract.Table
	// Reset resets all clients. No answer that waits for Committed is sent any more.
	Reset()
}

// Config is what [New] needs to know of the node and its cluster. Fields without a comment are
// those of cluster.Config.
type Config struct {
	Self        uint8
	Peers       contract.List
	Incarnation uint64
	Clients     func(incarnation uint64) [2]uint64

	Heartbeat, FailureTimeout, StartupTimeout, StopTimeout time.Duration
	FailbackDelay                                          time.Duration

	Known      replication.Epoch
	MaxVersion int

	// SnapshotAfter is how many bytes the log has before the first snapshot of the table is
	// written into it. 0: 32 MiB.
	SnapshotAfter int

	// Read begins a read of the log's files, as wal.Log.From does it, and does not block. The read may run
	// on any goroutine, but not during a write. ReadEnded must follow it.
	Read func(index uint64, take func(batch []byte) (more bool))
	// Tail is how many bytes of entries stay in memory. 0: DefaultTail.
	Tail int

	// Rewrite replaces all files of the log with the batches, which come with their indexes. It is a
	// write like those of Environment. Only an owner that calls FilesLost needs it.
	Rewrite func(batches iter.Seq2[uint64, []byte])
}

// Member decides the role of one node, and keeps its lock table in step with the cluster. Its owner
// calls it from one goroutine, except for Next and KickAll.
type Member struct {
	cfg    Config
	env    Environment
	id     uint64
	rank   int
	list   string  // Config.Peers
	peers  []*peer // highest priority first
	byNode [16]*peer
	queues [16]queue // by node

	now       Time
	startedAt Time
	resumedAt Time // the end of the last pause of the process
	wakeAt    Time // the earliest time for which Wake was called
	livelock  bool // a loop has exceeded its rounds, and the process is ending

	// The consensus.
	engine  engine
	members membership
	applied uint64 // entries that the engine has passed on as committed
	version int    // of the cluster

	// The log.
	storage *engineLog
	disk    disk
	reading *reading // under way
	readAt  Time     // the next read is not before
	space   space
	health  logHealth

	// The role.
	leaderHeard   Time
	leaderReached Time // when this node last was the leader, or had a connection with it
	ignoredAt     Time // since when ignored is true; 0: it is false
	campaign      campaignTimer
	progress      progress
	handoffs      handoffs
	stop          stop
	roles         roleChanges

	// What clients get.
	table   table
	epochs  epochs
	clients clientMode

	heartbeats heartbeats
	seen       seen
}

// seen is the last other node that became active.
type seen struct {
	id    uint64
	epoch replication.Epoch
}

// New returns a member with the state that Load has read. The state must have an identity, and pass
// its Check.
func New(cfg Config, env Environment, t Table, state State, now Time) *Member {
	if cfg.SnapshotAfter == 0 {
		cfg.SnapshotAfter = 32 << 20
	}
	cfg.Tail = cmp.Or(cfg.Tail, DefaultTail)
	cfg.MaxVersion = max(cfg.MaxVersion, versions.Oldest)
	// A majority that runs must not wait long for a node that doesn't.
	cfg.StartupTimeout = min(cfg.StartupTimeout, 2*cfg.FailureTimeout)
	m := &Member{
		cfg: cfg, env: env, id: state.ID, list: cfg.Peers.String(),
		now: now, startedAt: now, leaderHeard: now, leaderReached: now, wakeAt: math.MaxInt64,

		disk:     disk{version: state.version},
		health:   healthOf(state),
		campaign: campaignTimer{leaderlessAt: now, at: now},
		epochs:   epochs{known: cfg.Known},
		clients:  clientMode{idleSince: now},
	}
	for rank, listed := range cfg.Peers {
		id := listed.ID
		if id == cfg.Self {
			m.rank = rank
			continue
		}
		p := &peer{id: id, rank: rank, dialAt: now, heard: now}
		m.peers, m.byNode[id] = append(m.peers, p), p
	}
	m.setStorage(state)
	m.initTable(t, state)
	m.begin()
	return m
}

// setStorage replaces the engine's copy of the log. The engine must begin again afterwards.
func (m *Member) setStorage(state State) {
	m.storage, m.disk.hard = &engineLog{State: state}, state.hard
}

// begin starts the engine with what the storage has.
func (m *Member) begin() {
	ticks := int(2 * m.cfg.FailureTimeout / m.cfg.Heartbeat)
	hard, conf, err := m.storage.InitialState()
	must(err)
	m.members.load(conf)
	m.engine.start(hard, &raft.Config{
		ID: m.id, ElectionTick: max(ticks, 2), HeartbeatTick: 1,
		Storage: m.storage, Applied: m.storage.older.last, AsyncStorageWrites: true,
		MaxSizePerMsg: maxEntry, MaxCommittedSizePerReady: 1 << 20, MaxInflightMsgs: 256, MaxInflightBytes: 4 << 20,
		CheckQuorum: true, PreVote: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: logger{},
	})
	m.table.begins, m.table.open = nil, false
	// The engine passes on only what follows these.
	m.committed(m.storage.older.controlEntries)
	m.applied = max(m.applied, m.storage.older.last)
}

// must is for errors that the engine and its storage never return for a valid log.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// empty reports whether the member was never part of a cluster.
func (m *Member) empty() bool {
	return len(m.members.conf.GetVoters())+len(m.members.conf.GetLearners()) == 0 && m.engine.term == 0
}

// Addr is the address of a node, also for clients. It is empty if it is unknown.
func (m *Member) Addr(id uint8) string {
	if i, ok := m.cfg.Peers.Index(id); ok {
		return m.cfg.Peers[i].Addr
	}
	if p := m.byNode[id]; p != nil {
		return p.guestAddr
	}
	return ""
}

// Role is the node's role.
func (m *Member) Role() contract.Role {
	switch {
	case m.table.serves():
		return contract.Active
	case m.engine.leads():
		return contract.Candidate
	case !m.members.known():
		return contract.Joining
	}
	return contract.Standby
}

// LastLook is the time of the latest call.
func (m *Member) LastLook() Time { return m.now }

// Other returns the id and the epoch of the last other node that became active.
func (m *Member) Other() (id uint8, term replication.Epoch, ok bool) {
	return nodeOf(m.seen.id), m.seen.epoch, m.seen.id != 0
}

// Tick lets time pass.
func (m *Member) Tick(now Time) {
	m.pass(now)
	m.step()
}

// KickAll reports that the log of changes has grown. It is safe for concurrent use.
func (m *Member) KickAll() { m.env.Wake(0) }

// pass sets the time. After a pause of the process, each peer gets a full failure timeout to be
// heard again: its messages may be waiting.
func (m *Member) pass(now Time) {
	if now-m.now > m.cfg.Heartbeat {
		m.resumedAt = now
		if !m.health.failed() {
			m.disk.began += now - m.now // the write may have ended during the pause
		}
	}
	if now-m.now > m.cfg.FailureTimeout/2 {
		for _, p := range m.peers {
			p.heard += now - m.now
			p.acked += now - m.now
		}
		m.leaderHeard += now - m.now
	}
	m.now = max(m.now, now)
	if m.now >= m.wakeAt {
		m.wakeAt = math.MaxInt64
	}
}

// wake has Tick called at the time, at the latest.
func (m *Member) wake(at Time) {
	if at < m.wakeAt {
		m.wakeAt = at
		m.env.Wake(max(0, at-m.now))
	}
}

// step applies the rules until nothing is left to do.
func (m *Member) step() {
	m.resolveDoubt()
	m.rejoin()
	m.watchDisk()
	m.watchProgress()
	m.forgetGuests()
	m.links()
	m.foundIfNew()
	m.reconfigure()
	m.recordClock()
	m.storeLastCommit()
	m.agreeOnVersion()
	if m.epochs.failed && m.table.serves() {
		m.takeEpoch() // WantEpoch comes again only after many more grants
	}
	var rounds contract.Rounds
	for {
		// A long log takes many rounds, and each of them applies more of the log.
		if m.inLivelock(&rounds, m.applied, "the rules of quorum mode") {
			return
		}
		m.elect()
		m.catchUp()
		m.advanceHandoff()
		m.propose()
		if !m.engine.HasReady() {
			m.write() // it may give the engine the votes that have waited for the last write
		}
		if !m.engine.HasReady() {
			break
		}
		m.ready(m.engine.Ready())
		m.write()
	}
	m.trimTail()
	m.read()
	m.setMode()
	m.advanceStop()
	m.sendHeartbeats()
}

// inLivelock counts a round of a loop, and ends the process if the loop has long made no progress. From then
// on it reports true for every loop.
func (m *Member) inLivelock(rounds *contract.Rounds, progress uint64, loop string) bool {
	exceeded := rounds.Exceeded(progress)
	if exceeded && !m.livelock {
		m.livelock = true
		m.env.Fail(contract.Spinning(loop))
	}
	return m.livelock
}

// ready does what the engine asks for.
func (m *Member) ready(rd raft.Ready) {
	if rd.HardState != nil {
		m.engine.noteHard(rd.HardState)
	}
	if rd.SoftState != nil {
		m.changed(*rd.SoftState)
	}
	m.proposed(rd.Entries)
	for _, msg := range rd.Messages {
		m.route(msg)
	}
	m.release()
}

// route delivers a message of the engine to the disk, the table, a peer or the engine itself.
func (m *Member) route(msg *pb.Message) {
	switch msg.GetTo() {
	case raft.LocalAppendThread:
		m.disk.add(msg)
	case raft.LocalApplyThread:
		m.committed(msg.GetEntries())
		for _, r := range msg.GetResponses() {
			m.route(r)
		}
	case m.id:
		_ = m.engine.Step(msg) // an error says that the message is outdated
	default:
		m.send(msg)
	}
}

// committed takes the entries that are committed and on this node's disk. The table follows in
// catchUp.
func (m *Member) committed(entries []*pb.Entry) {
	for _, e := range entries {
		m.applied = e.GetIndex()
		m.table.noteClock(e)
		if e.GetType() != pb.EntryNormal {
			m.configure(e)
		}
		m.noteSnapshot(e)
	}
}

func (m *Member) log(level slog.Level, text string, attrs ...slog.Attr) {
	m.env.Log(level, text, attrs)
}

package quorum

import (
	"cmp"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/admission"
	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/quorum/wal"
	"github.com/stile-lock/stile/server/quorum/wal/waltest"
	"github.com/stile-lock/stile/server/replication"
)

// simNode is a machine with a disk.
type simNode struct {
	w    *world
	id   int
	disk *waltest.Disk
	p    *proc // nil: no process runs

	logHangs, epochHangs Time // a write that begins earlier ends only then

	backup   *waltest.Disk
	backupID uint64 // the identity in it
	restored bool   // the node has not caught up since it started from its backup

	failureTimeout time.Duration // 0: that of all
	list           contract.List // nil: that of all
	old            bool          // its release speaks only the oldest cluster version
}

// proc is one life of a node: the Environment and the Table of its member.
type proc struct {
	*simNode
	member *Member
	log    *wal.Log
	dead   bool
	paused bool
	later  []func()
	synced *pb.ConfState // the members that the node would know after a power cut
	woken  bool          // a call of Tick is due now
	gens   uint64
	outs   []*conn // by node
	ins    []*conn

	shards    [2]*simShard
	changes   *replication.Log
	committed uint64
	mode      contract.Mode
	active    string
	alloc     *fencing.Allocator
	held      []*reply
	onHold    []*request // wait for the next mode
	sessions  map[locktable.Session]*request
	ticket    locktable.Session
	filesLost bool   // and not written again yet
	interrupt func() // what a crash does to the write under way
}

type simShard struct {
	*admission.Controller
	armed locktable.Time
	pos   uint64 // of its last change
}

func (n *simNode) start() {
	w := n.w
	p := &proc{simNode: n, outs: make([]*conn, len(w.nodes)), ins: make([]*conn, len(w.nodes)), sessions: map[locktable.Session]*request{}, committed: 1<<64 - 1}
	log, batches, err := wal.OpenMarked(n.disk, nil)
	if err != nil {
		w.fail("n%d: %v", n.id, err)
	}
	p.log, n.p = log, p
	state, err := Load(batches)
	if err != nil {
		w.fail("n%d: %v", n.id, err)
	}
	if state.LostEnd = log.Lost() && w.mutant != trustsItsLog; state.LostEnd && !n.restored && w.mutant == "" {
		w.fail("n%d doubts a log that has lost nothing", n.id)
	}
	if !log.Lost() && !n.restored {
		w.checkVote(state)
	}
	if state.ID == 0 {
		state.ID = NewID(uint8(n.id), w.rng.Uint64())
		if w.mutant == keepsIdentity {
			state.ID = NewID(uint8(n.id), 7)
			delete(w.votes, state.ID)
		}
		if err := log.Append(0, AppendID(nil, state.ID)); err != nil {
			w.fail("%v", err)
		}
	}
	for i := range p.shards {
		p.shards[i] = &simShard{Controller: admission.New(p.NewShard(i)), armed: locktable.Never}
		p.shards[i].SetMode(0, contract.Hold)
	}
	var peers contract.List
	for id := range w.nodes {
		peers = append(peers, contract.Peer{ID: uint8(id), Addr: fmt.Sprintf("n%d:1", id)})
	}
	if n.list != nil {
		peers = n.list
	}
	if err := state.Check(peers, slices.IndexFunc(peers, func(p contract.Peer) bool { return int(p.ID) == n.id })); err != nil {
		w.fail("n%d: %v", n.id, err)
	}
	if w.upgrading && w.oneIn(2) {
		n.old = false
	}
	w.logf("n%d starts with %d entries, and speaks version %d", n.id, len(state.entries), n.speaks())
	p.member = New(Config{
		Self: uint8(n.id), Peers: peers, Incarnation: w.rng.Uint64(),
		Heartbeat: beat, FailureTimeout: cmp.Or(n.failureTimeout, timeout), StartupTimeout: cmp.Or(w.startupTimeout, time.Second), StopTimeout: 5 * time.Second, FailbackDelay: time.Second,
		SnapshotAfter: w.snapshotAfter, MaxVersion: n.speaks(),
		Rewrite: p.rewrite,
	}, p, p, state, w.now)
	p.tick()
}

func (n *simNode) speaks() int {
	if n.old {
		return versions.Oldest
	}
	return versions.Newest
}

func (n *simNode) startAfter(d Time) {
	n.w.after(d, func() {
		if n.p == nil {
			n.start()
		}
	})
}

// tick calls the member now and four times per heartbeat, as the node's loop does.
func (p *proc) tick() {
	if p.w.mutant == hastyFounding {
		p.foundHastily()
	}
	p.member.Tick(p.w.now)
	p.w.after(beat/4, func() { p.deliver(p.tick) })
}

// deliver makes something happen in the process: now, or when it goes on, or never.
func (p *proc) deliver(f func()) {
	switch {
	case p.dead:
	case p.paused:
		p.later = append(p.later, f)
	default:
		f()
	}
}

func (p *proc) pause(d Time) {
	if p.dead || p.paused {
		return
	}
	p.w.logf("n%d is paused for %v", p.id, d)
	p.paused = true
	p.w.after(d, func() {
		p.paused = false
		for later := p.later; len(later) > 0; later = later[1:] {
			p.later = later[1:]
			p.deliver(later[0])
		}
		p.later = nil
	})
}

// crash kills the process, and starts another one later.
func (p *proc) crash(power bool) {
	if !p.dead {
		p.kill(power)
		p.startAfter(p.w.someTime())
	}
}

// kill ends the process. With power, the disk also loses what was not synced.
func (p *proc) kill(power bool) {
	if p.dead {
		return
	}
	p.w.logf("n%d dies, power lost: %t", p.id, power)
	if p.interrupt != nil {
		p.interrupt()
	}
	p.dead, p.simNode.p = true, nil
	if power {
		p.disk.Crash(p.w.rng)
	}
	for i := range p.outs {
		for _, c := range []*conn{p.outs[i], p.ins[i]} {
			if c != nil {
				c.close(p, true)
			}
		}
	}
	for _, id := range sortedSessions(p.sessions) {
		p.sessions[id].lost()
	}
	for _, r := range p.onHold {
		r.lost()
	}
}

func sortedSessions(m map[locktable.Session]*request) []locktable.Session {
	var ids []locktable.Session
	for id := range m {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

func (p *proc) TakeEpoch(op uint64, above uint32, _ bool) {
	c, err := fencing.Choose(above, fencing.Origin.Add(p.w.now))
	p.w.after(max(time.Millisecond, p.epochHangs-p.w.now), func() {
		p.deliver(func() {
			p.member.TookEpoch(p.w.now, op, replication.Epoch{N: c.Epoch, Node: uint8(p.id)}, c.Start, err)
		})
	})
}

func (p *proc) Write(index uint64, batch []byte) {
	p.disk.Forget = p.w.mutant == nothingSynced || p.w.mutant == voteNotSynced && index == 0
	p.disked(2000, func() error { return p.log.Append(index, batch) })
}

func (p *proc) Compact(index uint64, head []byte) {
	p.w.counts["compactions"]++
	p.disked(50, func() error { return p.log.Compact(index, head) })
}

func (p *proc) rewrite(batches iter.Seq2[uint64, []byte]) {
	p.disked(1<<30, func() error {
		p.filesLost = false
		return p.log.Replace(batches)
	})
}

func (p *proc) disked(failsOneIn int, write func() error) {
	if p.interrupt != nil {
		p.w.fail("n%d: two writes at once", p.id)
	}
	p.interrupt = func() {
		left := p.w.rng.IntN(4)
		p.disk.Fail = func() error {
			if left--; left < 0 {
				return io.ErrClosedPipe
			}
			return nil
		}
		_ = write()
		p.disk.Fail = nil
	}
	conf := p.member.conf
	p.w.after(max(p.w.slowDisk, p.logHangs-p.w.now)+p.w.between(100*time.Microsecond, 2*time.Millisecond), func() {
		if p.dead {
			return
		}
		if p.w.flaky && p.w.oneIn(failsOneIn) {
			p.w.counts["failed writes"]++
			p.crash(p.w.oneIn(2)) // a failed write ends the process
			return
		}
		p.interrupt, p.synced = nil, conf
		if err := write(); err != nil {
			p.w.fail("n%d: %v", p.id, err)
		}
		p.deliver(func() { p.member.Written(p.w.now) })
	})
}

func (p *proc) Wake(after time.Duration) {
	if after > 0 {
		p.w.after(after, func() { p.Wake(0) })
		return
	}
	if p.woken {
		return
	}
	p.woken = true
	p.w.after(0, func() {
		p.deliver(func() {
			p.woken = false
			p.member.Tick(p.w.now)
		})
	})
}

func (p *proc) Log(_ slog.Level, text string, attrs []slog.Attr) {
	p.w.counts[text]++
	if text == "discarded an outdated log" && !p.restored && p.w.mutant == "" {
		p.w.fail("n%d discards a log that has lost nothing", p.id)
	}
	p.w.logf("n%d: %s %v", p.id, text, attrs)
}

func (p *proc) Fail(reason string) { p.w.fail("n%d fails: %s", p.id, reason) }

func (p *proc) Done() { p.w.after(0, func() { p.crash(false) }) }

// What follows is the Table, as in package node.

func (p *proc) Now() locktable.Time  { return locktable.Time(p.w.now) }
func (p *proc) Shards() int          { return len(p.shards) }
func (p *proc) ShardOf(h uint64) int { return int(h % uint64(len(p.shards))) }

func (p *proc) NewShard(i int) *locktable.Shard {
	return locktable.New(locktable.Config{
		DefaultLease: time.Second, MaxLease: time.Minute, ReattachGrace: time.Second, RememberFinished: 10 * time.Second, MaxFinished: 1000,
		MaxWaitersPerKey: 1000, Seed: 1, NextToken: func() (uint64, bool) { return p.alloc.Next() }, Record: true,
	})
}

func (p *proc) With(i int, f func(*locktable.Shard)) {
	f(p.shards[i].Shard)
	p.settle(p.shards[i])
}

func (p *proc) settle(sh *simShard) {
	changes := sh.Shard.Changes()
	if p.changes != nil && len(changes) > 0 {
		sh.pos = p.changes.AppendChanges(changes)
		p.member.KickAll()
	}
	for _, e := range sh.Shard.Effects() {
		r := p.sessions[e.Session]
		if r == nil {
			continue // the lease ends the grant
		}
		a := &reply{r: r, kind: protocol.OpAcquire, token: e.Token, lease: e.Lease, made: p.w.now}
		switch e.Kind {
		case locktable.TimedOut:
			a.kind = protocol.OpTimeout
		case locktable.Refused:
			a.kind = protocol.OpError
		case locktable.Moved:
			a.kind, a.addr = protocol.OpMoved, p.active
		}
		p.answer(sh, a)
	}
	if next := sh.Next(); next < sh.armed {
		sh.armed = next
		p.w.after(max(0, Time(next)-p.w.now), func() {
			p.deliver(func() {
				if sh.armed == next {
					sh.armed = locktable.Never
					sh.Advance(p.Now(), 1000)
					p.settle(sh)
				}
			})
		})
	}
}

// answer keeps an answer until the changes that it tells of are committed. One that tells of no
// change waits for a barrier.
func (p *proc) answer(sh *simShard, a *reply) {
	if p.changes != nil {
		a.term = p.member.ledTerm
	}
	if p.changes != nil && a.kind != protocol.OpMoved && p.w.mutant != answersDontWait {
		if p.w.mutant != staleAnswers {
			sh.pos = p.changes.Barrier()
		}
		a.pos = sh.pos
		p.member.KickAll()
	}
	p.held = append(p.held, a)
	p.Committed(p.committed)
}

func (p *proc) Committed(pos uint64) {
	p.committed = pos
	left := p.held[:0]
	for _, a := range p.held {
		if a.pos <= pos {
			delete(p.sessions, a.r.session)
			a.r.answered(a)
		} else {
			left = append(left, a)
		}
	}
	p.held = left
}

func (p *proc) SetLog(l *replication.Log) {
	p.changes = l
	for _, sh := range p.shards {
		sh.pos = 1
		// In a real node, a request may arrive between any two calls of the table.
		if l == nil && (p.mode == contract.Serve || !sh.Shard.Standby()) {
			p.w.fail("n%d serves without a log", p.id)
		}
	}
}

func (p *proc) SetMode(mode contract.Mode, active string) {
	p.w.logf("n%d: mode %v %s", p.id, mode, active)
	p.mode, p.active = mode, active
	for _, sh := range p.shards {
		sh.SetMode(p.Now(), mode)
		p.settle(sh)
	}
	for _, r := range p.onHold {
		p.w.after(0, func() { p.deliver(func() { p.read(r) }) })
	}
	p.onHold = nil
}

func (p *proc) UseTokens(e replication.Epoch, start uint32, ahead bool) {
	p.alloc = fencing.NewAllocator(e.N, e.Node, start)
}

func (p *proc) Abandon() {}

func (p *proc) Reset() {
	p.w.counts["resets"]++
	p.held = nil
	for _, id := range sortedSessions(p.sessions) {
		r := p.sessions[id]
		delete(p.sessions, id)
		r.lost()
	}
}

package sim

import (
	"io"
	"iter"
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/quorum"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// voter is what a process has only in quorum mode. With it, it is a quorum.Environment.
type voter struct {
	quorum    *quorum.Member
	wal       *wal.Log
	synced    contract.Engine // what the node would know of the members after a power cut
	interrupt func()          // what a crash does to the write under way; nil: there is none
	filesLost bool            // and not written again yet
	compacted uint64          // the index of the last Compact
	removed   wal.RemovedFiles
	woken     bool // a call of Tick is due now
}

// openLog reads the log of a node.
func (n *node) openLog() (*wal.Log, quorum.State) {
	loader := quorum.Loader{Tail: n.s.plan.tail, Newest: n.speaks()}
	log, err := wal.Open(n.disk.files, writeAhead, loader.Add, func() error { return nil })
	n.must(err)
	state, err := loader.State()
	n.must(err)
	return log, state
}

func (n *node) must(err error) {
	if err != nil {
		n.s.fail("n%d: %v", n.id, err)
	}
}

// newVoter starts a member from the files of the node, as package node does.
func (p *process) newVoter(cfg cluster.Config) contract.Member {
	s, n := p.s, p.n
	log, state := n.openLog()
	if state.LostEnd = log.Lost() && !s.breaks(trustsItsLog); state.LostEnd {
		s.checkDamaged(n, "doubts")
	}
	if state.ID == 0 {
		state.ID = quorum.NewID(cfg.Self, s.rng.Uint64())
		if s.breaks(keepsIdentity) {
			state.ID = quorum.NewID(cfg.Self, 7)
			delete(s.agreed.votes, state.ID)
		}
		n.must(log.Append(0, quorum.AppendID(nil, state.ID)))
	}
	self, _ := cfg.Peers.Index(cfg.Self)
	n.must(state.Check(cfg.Peers, self))
	p.wal, p.quorum = log, quorum.New(quorum.Config{
		Self: cfg.Self, Peers: cfg.Peers, Incarnation: cfg.Incarnation,
		Heartbeat: cfg.Heartbeat, FailureTimeout: cfg.FailureTimeout, StartupTimeout: cfg.StartupTimeout,
		StopTimeout: cfg.StopTimeout / 2, FailbackDelay: cfg.FailbackDelay, Known: cfg.Known, MaxVersion: cfg.MaxVersion,
		SnapshotAfter: s.plan.snapshotAfter, Rewrite: p.rewrite, Read: p.readLog, Tail: s.plan.tail,
	}, p, p, state, p.clock())
	if !log.Lost() && !n.disk.damaged {
		s.checkVote(p)
	}
	return p.quorum
}

func (p *process) Write(index uint64, batch []byte) {
	p.s.count("writes of the log")
	losesVote := p.s.breaks(voteNotSynced) && index == 0
	p.n.disk.files.Forget = p.s.breaks(nothingSynced) || losesVote
	p.writeLog(0.0005, func() error { return p.wal.Append(index, batch) })
}

func (p *process) Compact(index uint64, head []byte) {
	if index != p.compacted { // else it only begins a file
		p.s.count("compactions")
	}
	p.compacted = index
	p.writeLog(0.02, func() error { return p.wal.Compact(index, head) })
}

func (p *process) rewrite(batches iter.Seq2[uint64, []byte]) {
	p.writeLog(0, func() error {
		p.filesLost = false
		return p.wal.Replace(batches)
	})
}

// readLog takes about as long as a write, and hangs with the disk.
func (p *process) readLog(index uint64, take func([]byte) bool) {
	s := p.s
	s.count("reads of the log")
	s.after(max(s.plan.slowLog/4, p.n.disk.logHangs-s.now)+s.between(50*time.Microsecond, time.Millisecond), func() {
		if p.dead {
			return
		}
		if err := p.wal.From(index, take); !p.n.disk.damaged {
			p.n.must(err)
		}
		p.deliver(func() { p.quorum.ReadEnded(p.clock()) })
	})
}

// writeAhead is small, so that files are extended often.
const writeAhead = 300

// writeLog does a write after the time that it takes. If it fails, the process ends.
func (p *process) writeLog(fails float64, write func() error) {
	s, d := p.s, &p.n.disk
	if p.interrupt != nil {
		s.fail("n%d: two writes at once", p.n.id)
	}
	p.interrupt = func() {
		left := s.rng.IntN(4)
		d.files.Fail = func() error {
			if left--; left < 0 {
				return io.ErrClosedPipe
			}
			return nil
		}
		_ = write() // as far as it gets
		d.files.Fail = nil
	}
	members := p.quorum.Engine()
	s.after(max(s.plan.slowLog+d.slowLog, d.logHangs-s.now)+s.between(100*time.Microsecond, 2*time.Millisecond), func() {
		if p.dead || s.mishap(p, fails, "disk: a write of the log failed") {
			return
		}
		p.interrupt, p.synced = nil, members
		before := p.wal.Size()
		p.n.must(write())
		p.freeLater(int(before - p.wal.Size()))
		if p.overflows() {
			return
		}
		p.deliver(func() {
			p.quorum.Written(p.clock())
			p.measureIfOutdated()
		})
	})
}

func (p *process) Wake(after time.Duration) {
	if after > 0 {
		p.s.after(after, func() { p.Wake(0) })
	} else if !p.woken {
		p.woken = true
		p.s.after(0, func() {
			p.deliver(func() {
				p.woken = false
				p.member.Tick(p.clock())
			})
		})
	}
}

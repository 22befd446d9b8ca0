package node

import (
	"iter"
	"time"

	"github.com/stile-lock/stile/server/cluster"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/quorum"
	"github.com/stile-lock/stile/server/quorum/wal"
)

// quorumEnvironment is the quorum.Environment of a node.
type quorumEnvironment struct{ environment }

func (env quorumEnvironment) Write(index uint64, batch []byte) {
	env.rt.writer.writes <- func(l *wal.Log) error { return l.Append(index, batch) }
}

func (env quorumEnvironment) Compact(index uint64, head []byte) {
	env.rt.writer.writes <- func(l *wal.Log) error { return l.Compact(index, head) }
}

func (env quorumEnvironment) Wake(after time.Duration) {
	if after > 0 {
		time.AfterFunc(after, func() { env.Wake(0) })
		return
	}
	select {
	case env.rt.wake <- struct{}{}:
	default:
	}
}

// newQuorumMember returns the member of a node that decides with a majority.
func (rt *Runtime) newQuorumMember(cfg cluster.Config, env environment, now time.Duration) contract.NodeMember {
	q := rt.cfg.Quorum
	w := &logWriter{rt: rt, log: q.log, files: q.files, writes: make(chan func(*wal.Log) error, 1), risen: make(chan struct{}, 1)}
	w.reads = make(chan func(*wal.Log) error, 1)
	rt.writer = w
	w.member = quorum.New(quorum.Config{
		Self: cfg.Self, Peers: cfg.Peers, Incarnation: cfg.Incarnation, Clients: cfg.Clients,
		Heartbeat: cfg.Heartbeat, FailureTimeout: cfg.FailureTimeout, StartupTimeout: cfg.StartupTimeout,
		StopTimeout: cfg.StopTimeout, FailbackDelay: cfg.FailbackDelay, Known: cfg.Known, MaxVersion: cfg.MaxVersion,
		MaxLog: int(rt.cfg.Memory / 8),
		Read: func(index uint64, take func([]byte) bool) {
			w.reads <- func(l *wal.Log) error { return l.From(index, take) }
		},
		Rewrite: func(batches iter.Seq2[uint64, []byte]) {
			w.writes <- func(l *wal.Log) error {
				defer w.repairing.Store(false)
				return l.Replace(batches)
			}
		},
	}, quorumEnvironment{env}, env, q.state, now)
	q.state = quorum.State{} // or its entries would stay in memory after a compaction
	rt.writers.Go(w.run)
	go w.syncMark()
	return w.member
}

// Reset implements quorum.Table.
func (t Table) Reset() {
	t.n.eachConn(func(c *conn) {
		o := &c.out
		o.mu.Lock()
		o.closed = true
		o.buf, o.grants, o.uncommitted = nil, nil, nil
		o.mu.Unlock()
		c.cutOff("this node is no longer active, and no majority has confirmed its latest changes")
	})
	t.n.takeAwaiting()
}

// barrier has the next answer wait until this node has proved that it is still active, although the
// answer tells of no change: another node may have changed the table. Called with the lock held.
func (sh *shard) barrier() {
	if c := sh.n.cfg.Cluster; sh.log != nil && c != nil && c.Quorum {
		sh.pos = sh.log.Barrier()
		sh.toFlush.logGrew = sh.n
	}
}

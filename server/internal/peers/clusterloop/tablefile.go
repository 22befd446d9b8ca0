package clusterloop

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/cluster"
)

// peerWait is cluster.Config.PeerWait. It equals the default lease.
const peerWait = 30 * time.Second

// BootClock is the default of Config.Clock. On Linux it is the same for all processes of a boot.
func BootClock() time.Duration { return clock() }

// startPriority makes the member of a node that decides without a majority.
func (l *Loop) startPriority(env environment, now time.Duration) error {
	cfg, table := l.memberConfig(), l.cfg.Table
	if table != nil {
		cfg.Disk, cfg.PeerWait = table, peerWait
	}
	l.priority = cluster.New(cfg, env, env, now)
	if table != nil {
		table.Attach(l.node, table.Kick)
	}
	if l.cfg.Saved == nil {
		return nil
	}
	return l.priority.Restore(l.cfg.Saved, l.cfg.Clock)
}

// startTableWriter comes when the loop is about to run.
func (l *Loop) startTableWriter() {
	if l.cfg.Table != nil {
		l.writers.Go(func() { l.cfg.Table.Run(l.ended, l.noteStored) })
	}
}

// noteStored tells the member of the state of the table's files. It does not wait for the loop.
func (l *Loop) noteStored() {
	if l.tryPass(l.passOnStored) {
		return
	}
	select {
	case l.stored <- struct{}{}:
	default:
	}
}

func (l *Loop) passOnStored(now time.Duration) { l.priority.Stored(now, l.cfg.Table.State(now)) }

// tick lets time pass for the member. A standby's changes are written at this pace.
func (l *Loop) tick(now time.Duration) {
	if l.cfg.Table != nil {
		l.passOnStored(now)
		if at := l.priority.Position(); at != l.kickedAt {
			l.kickedAt = at
			l.cfg.Table.Kick()
		}
	}
	l.member.Tick(now)
}

// Flush asks for a flush of the stored table, because an answer waits for it. It does not block.
func (l *Loop) Flush() { l.cfg.Table.Flush() }

// Write is KickAll for a caller that may wait for the disk, because an answer waits for the write.
func (l *Loop) Write() {
	l.member.KickAll()
	l.cfg.Table.WriteNow()
}

package quorum

import "github.com/stile-lock/stile/server/internal/versions"

// The disk has one period of the log and the next snapshot, and a period has changes and a snapshot. Each node
// sizes the periods by the room on its own disk (quorum.md 6).
//
// The length of a period is never a matter of safety: a node removes its old files only when a complete snapshot is
// committed and on its own disk. A period is at least twice its snapshot, so that each snapshot frees some space.

// minPeriod keeps a full disk from causing one snapshot after the other.
const minPeriod = 64 << 10

// exceedsPeriod reports whether the log is longer than a period, and a snapshot would help.
func (m *Member) exceedsPeriod() bool { return m.table.bytes > m.period() && m.snapshotFits() }

// period is how many bytes the log has when the next snapshot begins.
func (m *Member) period() int {
	size := m.table.size
	period := max(m.cfg.SnapshotAfter, 4*size)
	inMemory := m.cfg.MaxLog
	if m.cfg.Read != nil && m.version >= versions.LogOnDisk {
		inMemory = 0
	}
	for _, limit := range []int{m.space.room / 6, inMemory} {
		if limit > 0 {
			period = min(period, max(limit, 2*m.nextSize()+minPeriod))
		}
	}
	return period
}

// nextSize is the length of the last snapshot, less the share by which the table has shrunk since.
func (m *Member) nextSize() int {
	t := &m.table
	if m.space.room == 0 || m.space.table >= t.estimate {
		return t.size
	}
	return int(float64(t.size) * float64(m.space.table) / float64(t.estimate))
}

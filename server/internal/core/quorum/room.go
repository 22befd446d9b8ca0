package quorum

// The disk has one period of the log and the next snapshot, and a period has changes and a snapshot. All nodes
// have the same log, so the smallest room sizes the periods (quorum.md 6).
//
// The length of a period is never a matter of safety: a node removes its old files only when a complete snapshot is
// committed and on its own disk. A period is longer than its snapshot, so that each snapshot frees some space.

// minPeriod keeps a full disk from causing one snapshot after the other.
const minPeriod = 64 << 10

// periodsPerRoom is how often the smallest room should hold a period. A longer log makes a snapshot due, and urgent.
const periodsPerRoom = 6

// exceedsPeriod reports whether the log is longer than a period, and a snapshot would help.
func (m *Member) exceedsPeriod() bool { return m.table.bytes > m.period() && m.snapshotFits() }

// period is how many bytes the log has when the next snapshot begins.
func (m *Member) period() int {
	size := m.table.size
	period := max(m.cfg.SnapshotAfter, 4*size)
	next := m.nextSize()
	if room := m.smallestRoom(); room > 0 {
		// A burst of acquires can take the table beyond its part of the room. Its changes then get no more than that part.
		changes := min(next, room/tablesPerRoom) + minPeriod
		period = min(period, max(room/periodsPerRoom, next+changes))
	}
	return period
}

// smallestRoom is that of this node, or of a peer that a snapshot would help. It is 0 before the first SetSpace.
func (m *Member) smallestRoom() int {
	room := m.space.room
	for _, p := range m.peers {
		v := p.said.Volume
		smaller := 0 < v.room && v.room < room
		if smaller && v.fits(m.space.table) && m.stores(p) {
			room = v.room
		}
	}
	return room
}

// snapshotIsUrgent reports whether the changes could fill a volume while a snapshot keeps its usual pace.
func (m *Member) snapshotIsUrgent() bool {
	room := m.smallestRoom()
	return room > 0 && m.table.bytes > room/periodsPerRoom
}

// nextSize is the length of the last snapshot, less the share by which the table has shrunk since.
func (m *Member) nextSize() int {
	t := &m.table
	if m.space.room == 0 || m.space.table >= t.estimate {
		return t.size
	}
	return int(float64(t.size) * float64(m.space.table) / float64(t.estimate))
}

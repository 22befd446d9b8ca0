package quorum

import (
	"cmp"
	"fmt"
	"strings"
)

// The cluster refuses new locks when no majority has room for them, and only then (quorum.md 6).
//
// A majority must store each renewal and each release, so it is the majority's disks that must not fill up. A refusal
// changes no lock, so the nodes need not agree on it, and an outdated measurement can't harm a holder. It only takes
// some of the margin that isShort leaves. A minority without room may fill up and end, which Raft survives like a crash.

// space is what a node knows of its own disk.
type space struct {
	volume     // as rounded for the heartbeats, so that all nodes judge it alike
	table  int // what tableBytes said at the last SetSpace, or at the end of a later snapshot
}

// SetSpace reports how many bytes the log has on its disk, and how many are free there.
func (m *Member) SetSpace(now Time, used, free int) {
	m.pass(now)
	measured := volume{room: max(used+free, 1), free: free}
	m.space.volume = unpackVolume(measured.pack())
	m.space.table = m.tableBytes()
	m.step()
}

// ShortOfSpace reports whether this node's disk had no room for further locks at the last SetSpace.
func (m *Member) ShortOfSpace() bool { return m.space.isShort(m.space.table) }

// MajorityLacksSpace reports whether the node must refuse new locks while it is active.
func (m *Member) MajorityLacksSpace() bool {
	// Each volume is compared with this node's table. That of a standby may lag, or be empty after a restart.
	return m.lacksMajority(func(v volume) bool { return !v.isShort(m.space.table) })
}

// snapshotFits reports whether this node and a majority could store a snapshot.
func (m *Member) snapshotFits() bool {
	if m.space.room == 0 {
		return true
	}
	table := m.tableBytes()
	fits := func(v volume) bool { return v.fits(table) }
	return fits(m.space.volume) && !m.lacksMajority(fits)
}

// lacksMajority reports whether no majority passes the test, and a volume is to blame for that. A large volume
// that stores nothing at the moment must not count: the changes would commit on a small one, and fill it.
func (m *Member) lacksMajority(passes func(volume) bool) bool {
	ownPasses := passes(m.space.volume)
	storesAndPasses := func(p *peer) bool { return m.stores(p) && passes(m.volumeOf(p)) }
	if m.majorityWith(ownPasses, storesAndPasses) {
		return false
	}
	return !ownPasses || m.majority(m.stores)
}

// stores reports whether changes reach the peer's disk.
func (m *Member) stores(p *peer) bool {
	return m.live(p) && !p.said.Stalled && !m.stuckSince(p.matchedAt)
}

// volumeOf returns the peer's volume. A peer that has not measured it yet counts as having one like this node's.
func (m *Member) volumeOf(p *peer) volume { return cmp.Or(p.said.Volume, m.space.volume) }

// saysShort reports whether the peer has told a volume that is too small for this node's table.
func (m *Member) saysShort(p *peer) bool { return p.said.Volume.isShort(m.space.table) }

// spaceProblem tells an operator of the active node which volumes make it refuse new locks.
func (m *Member) spaceProblem() string {
	if !m.table.serves() || len(m.peers) == 0 || !m.MajorityLacksSpace() {
		return ""
	}
	var causes []string
	if m.ShortOfSpace() {
		causes = append(causes, fmt.Sprintf("node %d is short of space", m.cfg.Self))
	}
	for _, p := range m.peers {
		switch {
		case !m.members.isVoter(p.said.ID), !m.stores(p):
			causes = append(causes, fmt.Sprintf("node %d counts for no majority", p.id))
		case m.saysShort(p):
			causes = append(causes, fmt.Sprintf("node %d is short of space", p.id))
		case m.volumeOf(p).isShort(m.space.table):
			causes = append(causes, fmt.Sprintf("node %d has not told its space", p.id))
		}
	}
	return "new locks are refused, because no majority of the nodes has disk space for them (" + strings.Join(causes, "; ") +
		"): enlarge the volumes, remove other files, or release locks"
}

// Fill is the size of the lock table, as a part of what the room is enough for. Above 1 releases and
// renewals could soon not be stored any more.
func (m *Member) Fill() float64 {
	if m.space.room == 0 {
		return 0
	}
	return float64(tablesPerRoom*m.tableBytes()) / float64(m.space.room)
}

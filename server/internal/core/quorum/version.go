package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// The cluster version is that of the last committed entryVersion. The active node begins each term with one, which has
// versions.Oldest at least. It proposes another when all members allow a higher version, and in each snapshot (formats.md). A node
// writes an itemVersion before such an entry and at the head of each file, so that an older release
// refuses the log before it reads anything of a later version.

// Version is the cluster version that the nodes have agreed on; see contract.Member.
func (m *Member) Version() int { return m.version }

// Introduce reports the highest cluster version that a peer allows; see contract.Member.
func (m *Member) Introduce(id uint8, speaks int) {
	if p := m.byNode[id]; p != nil {
		p.speaks = speaks
	}
}

// Version is the lowest cluster version that a node must speak to read this log.
func (s *State) Version() int { return s.version }

// agreeOnVersion has the active node propose the highest version that all members allow now. A
// member that is down or stops may come back with any release.
func (m *Member) agreeOnVersion() {
	t := &m.table
	if !t.serves() || t.version >= m.cfg.MaxVersion || m.stop.begun() || m.handoffs.underWay() {
		return
	}
	for _, id := range slices.Concat(identities(m.members.conf), m.members.conf.GetVotersOutgoing()) {
		if p := m.peerOf(id); id != m.id && (p == nil || !m.live(p) || p.said.Stopping) {
			return
		}
	}
	common := m.cfg.MaxVersion
	for _, p := range m.peers {
		if p.out.up { // also one that is about to become a member
			common = min(common, p.speaks)
		}
	}
	if common > t.version {
		t.version, t.versionDue = common, true
	}
}

// versionOf returns the version in an entry, 0 if the entry is of another kind or malformed.
func versionOf(e *pb.Entry) int {
	if kindOf(e) != entryVersion {
		return 0
	}
	v, _ := binary.Uvarint(e.GetData()[entryHeader:])
	return int(min(v, math.MaxInt32))
}

var errVersion = errors.New("a cluster version is malformed")

// applyVersion takes a committed entryVersion.
func (m *Member) applyVersion(e *pb.Entry) error {
	switch v := versionOf(e); {
	case v == 0:
		return errVersion
	case v > m.cfg.MaxVersion:
		return fmt.Errorf("the cluster version is %d, and this node speaks %d at most: upgrade it, or remove its --max-cluster-version", v, m.cfg.MaxVersion)
	case v > m.version:
		m.version = v
		m.disk.flush() // at its next start, the node must know the version
		m.log(slog.LevelInfo, "cluster version raised", slog.Int("version", v))
	}
	return nil
}

// appendVersion appends an itemVersion, unless the log has no version yet.
func appendVersion(buf []byte, version int) []byte {
	if version == 0 {
		return buf
	}
	return binary.AppendUvarint(append(buf, itemVersion), uint64(version))
}

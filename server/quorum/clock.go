package quorum

import (
	"encoding/binary"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/locktable"
)

// Each entry has the cluster's clock, which runs only while a node is active. A node that applies an old
// entry, after a restart or with a new disk, subtracts the entry's age on that clock from its leases. So
// they end late by the time without an active node, and never early.

// clockEvery is how often an idle cluster records its clock while a lock is held. After a restart a lease
// may end late by twice that, as the disk learns that an entry is committed only with the next one.
const clockEvery = 300 * time.Millisecond

// maxDrift is the most that a lease is made longer for the clock of a later leader, which may have run
// faster. A standby's copy has the same limit (priority-failover.md 10).
const maxDrift = 100 * time.Millisecond

// clockOf returns the leader's clock in an entry of a kind above 0.
func clockOf(e *pb.Entry) time.Duration {
	return time.Duration(binary.BigEndian.Uint64(e.GetData()[1:]))
}

// noteClock takes the clock of a committed entry.
func (t *table) noteClock(e *pb.Entry) {
	if kindOf(e) != 0 {
		t.clock = max(t.clock, clockOf(e))
	}
}

// recordClock adds an empty change if there was no other for clockEvery.
func (m *Member) recordClock() {
	t := &m.table
	if !t.serves() || m.handoff != nil || m.now < t.clockAt {
		return
	}
	t.clockAt = m.now + clockEvery
	held := 0
	t.each(func(s *locktable.Shard) { held += s.Held() })
	if held > 0 {
		t.log.Barrier()
	}
}

// ageOf returns how old a committed entry is at least.
func (m *Member) ageOf(e *pb.Entry) time.Duration {
	clock := m.table.clock
	if l := m.peerOf(m.leader); l != nil {
		clock = max(clock, time.Duration(l.said.Clock)*time.Second)
	}
	age := max(0, clock-clockOf(e))
	return age - min(age/1000, maxDrift)
}

// backdate converts the times in a change that was made `age` ago.
func backdate(c *locktable.Change, age time.Duration) {
	c.Age, c.Ago = c.Age+age, age
	c.Lease = max(0, c.Lease-age)
	if c.Wait != locktable.Forever {
		c.Wait = max(0, c.Wait-age)
	}
}

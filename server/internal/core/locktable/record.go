package locktable

import (
	"bytes"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/protocol/invariants"
)

// A record is a grant whose holder has finished its work (SPEC.md 4.8). `once` leaves one on its key, so that the job
// does not run again in the same period. Late copies of the holder's requests must not cut it short. So a keep, a
// cancel and the close of a lifeline leave a record alone.

// MaxRecord is the longest period of a job: twelve months of 31 days. MaxLease limits how long a dead holder blocks
// others, and nobody waits for the end of a record.
const MaxRecord = 372 * 24 * time.Hour

// maxRecord returns the node's maximum for records.
func (s *Shard) maxRecord() time.Duration {
	if s.cfg.HasLongRecords == nil || !s.cfg.HasLongRecords() {
		return s.cfg.MaxLease
	}
	return max(s.cfg.MaxLease, MaxRecord)
}

// ChecksMaximum reports whether an acquire is the one by which `once` asks how long its record may last
// (SPEC.md 4.8). Such an acquire has the limits of a record.
func ChecksMaximum(key []byte, share uint16) bool {
	return share == protocol.AnyShare && bytes.HasSuffix(key, []byte("#max"))
}

// Finish turns the grant into a record with this value, which must not be empty (SPEC.md 4.8).
// It returns the new lease, or false if the key isn't held with this token.
func (s *Shard) Finish(now Time, k Keeper, key []byte, token uint64, lease time.Duration, value string) (time.Duration, bool) {
	s.begin(now)
	s.mustServe()
	if invariants.Enabled {
		defer s.check()
	}
	lock := s.find(key)
	if lock == nil {
		return 0, false
	}
	defer s.freeIfUnused(lock)
	g := s.holderWith(lock, token)
	if g == nil {
		return 0, false
	}
	if !g.isRecord() && !s.inherited(g) {
		s.stats.Hold.Observe(time.Duration(s.now - g.since))
	}
	most := k.limited(s.maxRecord())
	most = (most + most/12).Truncate(time.Millisecond) // a day may have 25 hours
	deadline := s.renewedDeadline(g, lease, s.now+Time(most))
	lease = time.Duration(deadline - s.now).Truncate(time.Millisecond)
	s.setDeadline(g, deadline)
	s.setValueOfGrant(g, value)
	s.reportEnd(g, Released, true, nil)
	g.flags |= record
	g.notify(k.Session)
	if s.cfg.Record {
		s.changes = append(s.changes, s.grantChange(g, s.now))
	}
	return lease, true
}

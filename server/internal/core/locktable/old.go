package locktable

import "github.com/stile-lock/stile/protocol"

// Acquire is AcquireUnless with the refusals that the flags of the request stand for.
func (s *Shard) Acquire(now Time, a Acquire) {
	var unless Refusals
	switch {
	case a.NoQuotaToHold:
		unless.Grant = protocol.CodeOverQuota
	case a.NoRoom:
		unless.Grant = protocol.CodeNoRoom
	}
	unless.Wait = waitRefusal(a.NoQuotaToHold || a.NoQuotaToWait, a.MayQueue)
	s.AcquireUnless(now, &a, unless)
}

// Watch is WatchUnless with the refusal that the flags of the request stand for.
func (s *Shard) Watch(now Time, w Watch) {
	s.WatchUnless(now, &w, Refusals{Wait: waitRefusal(w.NoQuotaToWait, w.MayWait)})
}

func waitRefusal(overQuota, mayWait bool) protocol.Code {
	switch {
	case overQuota:
		return protocol.CodeOverQuota
	case !mayWait:
		return protocol.CodeQueueFull
	}
	return 0
}

// SnapshotSince is SnapshotForMerge without the older grants, as of the moment when the shard became a standby.
func (s *Shard) SnapshotSince(since Time) *Snapshot {
	return s.SnapshotForMerge(s.standbySince, since, false)
}

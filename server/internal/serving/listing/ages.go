package listing

import (
	"context"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// oldest is the oldest grant that a survey has seen, or the oldest request at the head of a queue.
type oldest struct {
	key           []byte
	since, seenAt locktable.Time // since is Never if there is none
}

func (o *oldest) replace(key []byte, since, now locktable.Time) {
	o.key = append(o.key[:0], key...)
	o.since, o.seenAt = since, now
}

// Ages has the ages of the oldest grant, waiter and job, and of the scan that has found them. It converts to
// node.Ages, which describes the fields.
type Ages struct{ Grant, Waiter, Scan, Job *time.Duration }

// looksLikeJob reports whether a key's holder is expected to finish. The protocol does not mark leaders, but they
// publish a value or have candidates that wait without a limit. A share may be a finished once (SPEC.md 13.23).
func looksLikeJob(h *locktable.Holding) bool {
	return !h.Record && h.Value == "" && !h.WaitsForever && h.Share == 0
}

// Ages never waits for a scan of a large table. If the grant or request that the last scan has found is still
// there, its age is current. Otherwise the age is the one that the scan has seen.
func (l *Lister) Ages() Ages {
	t := l.table
	if !t.isLarge() {
		found, _ := newSurvey(t, Selection{}, 0, 0).run(context.Background()) // only a context makes it fail
		l.scans.keepSmall(found)
		return Ages{Grant: new(t.ageOfGrant(found)), Waiter: new(t.ageOfWaiter(found)), Job: new(t.ageOfJob(found)), Scan: new(time.Duration)}
	}
	var ages Ages
	nobodyWaits := t.sum((*locktable.Shard).Waiting) == 0
	if nobodyWaits {
		ages.Waiter = new(time.Duration)
	}
	found := l.scans.forMetrics()
	if found == nil {
		return ages
	}
	ages.Scan = new(time.Duration(t.Now() - found.began))
	// A scan that has found nothing can't vouch for the keys and requests that have come since.
	if found.grant.since != locktable.Never || found.selected >= LargeTable {
		ages.Grant = new(t.ageOfGrant(found))
		ages.Job = new(t.ageOfJob(found))
	}
	if found.waiter.since != locktable.Never && !nobodyWaits {
		ages.Waiter = new(t.ageOfWaiter(found))
	}
	return ages
}

func (t table) ageOfGrant(found *findings) time.Duration {
	return t.ageOf(&found.grant, func(h *locktable.Holding) bool { return h.Since == found.grant.since && !h.Record })
}

func (t table) ageOfJob(found *findings) time.Duration {
	return t.ageOf(&found.job, func(h *locktable.Holding) bool { return h.Since == found.job.since && looksLikeJob(h) })
}

func (t table) ageOfWaiter(found *findings) time.Duration {
	return t.ageOf(&found.waiter, func(h *locktable.Holding) bool { return h.WaitingSince == found.waiter.since })
}

// ageOf returns the present age if the key is still as it was seen, and otherwise the age at that time.
func (t table) ageOf(o *oldest, unchanged func(*locktable.Holding) bool) time.Duration {
	if o.since == locktable.Never {
		return 0
	}
	until := o.seenAt
	t.Read(t.ShardOf(locktable.HashKey(o.key)), func(s *locktable.Shard) {
		h, _, held := s.Look(o.key, 0)
		if held && unchanged(&h) {
			until = t.Now()
		}
	})
	return max(0, time.Duration(until-o.since))
}

package listing

import (
	"context"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// survey collects what operators want to know of the selected keys, while the lock table is read.
type survey struct {
	Selection
	table               table
	queues, ages, names ranking
	found               findings
}

// findings are the result of a survey. They are never changed.
type findings struct {
	began, ended locktable.Time
	selected     int // how many keys

	busiest, longest, first [][]byte // by the length of their queues, by their age, and bytewise
	more                    bool     // keys may follow after first
	grant, job, waiter      oldest
}

// newSurvey returns a survey for the given number of busiest and longest keys, and of first keys.
func newSurvey(t table, of Selection, top, first int) *survey {
	none := oldest{since: locktable.Never}
	return &survey{
		Selection: of, table: t, queues: ranking{most: top}, ages: ranking{most: top}, names: ranking{most: first},
		found: findings{began: t.Now(), grant: none, job: none, waiter: none},
	}
}

// add is called for each held key, with the lock of its shard held.
func (s *survey) add(h *locktable.Holding) {
	if !s.has(h.Key) {
		return
	}
	s.found.selected++
	s.names.offer(h.Key, 0)
	s.ages.offer(h.Key, -int64(h.Since))
	if h.Waiting > 0 {
		s.queues.offer(h.Key, int64(h.Waiting))
	}
	if !h.Record && h.Since < s.found.grant.since {
		s.found.grant.replace(h.Key, h.Since, s.table.Now())
	}
	if h.Since < s.found.job.since && looksLikeJob(h) {
		s.found.job.replace(h.Key, h.Since, s.table.Now())
	}
	if h.WaitingSince < s.found.waiter.since {
		s.found.waiter.replace(h.Key, h.WaitingSince, s.table.Now())
	}
}

// finish ends the survey.
func (s *survey) finish() *findings {
	f := s.found
	f.ended = s.table.Now()
	f.more = s.names.full()
	f.busiest = s.queues.keys()
	f.longest = s.ages.keys()
	f.first = s.names.keys()
	return &f
}

// run reads all keys, for this survey alone.
func (s *survey) run(ctx context.Context) (*findings, error) {
	_, err := s.table.scanSlowly(ctx, []*survey{s})
	return s.finish(), err
}

package listing

import (
	"context"
	"iter"
)

// Top returns at least `most` of the keys with the most waiters, and of those that have been held longest, if there
// are so many. The keys belong to the caller. Some may have been released since they were read.
func (l *Lister) Top(ctx context.Context, of Selection, most int, by Viewer) (busiest, longest iter.Seq[[]byte], scan Scan, err error) {
	found, scan, err := l.findTop(ctx, of, most, by)
	return of.filter(clones(found.busiest)), of.filter(clones(found.longest)), scan, err
}

// findTop reads the table, or takes the findings of a background scan.
func (l *Lister) findTop(ctx context.Context, of Selection, most int, by Viewer) (*findings, Scan, error) {
	if l.sharesScans(of, most, by) {
		return l.scans.recent(ctx, of, by)
	}
	found, err := newSurvey(l.table, of, most, 0).run(ctx)
	return found, Scan{}, err
}

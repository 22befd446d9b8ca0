package listing

import (
	"context"
	"math"

	"github.com/stile-lock/stile/server/locktable"
)

// Most listings end with their first page, so the first page of a large table is chosen without an index.

const (
	// spareKeys is how many more keys than its limit a first page collects, as some are released meanwhile.
	spareKeys = 1000
	// maxKeptPage is the greatest limit of a first page that is kept.
	maxKeptPage = 10_000
)

// pageRequest is a request for a first page. Equal requests get the same keys.
type pageRequest struct {
	prefix string
	limit  int

	// Of the table, before the keys are read. One of them changes whenever the held keys change.
	additions uint64
	held      int
}

// keptPage is the last first page that was chosen.
type keptPage struct {
	request pageRequest
	found   *findings
}

// firstKeys chooses the keys of a first page. It reads all keys, unless it has kept the page of an equal request.
func (l *Lister) firstKeys(ctx context.Context, of Selection, limit int) (*findings, error) {
	request := pageRequest{string(of.Prefix), limit, l.table.additions(), l.table.sum((*locktable.Shard).Held)}
	mayKeep := of.Only == nil && limit <= maxKeptPage // a function can't be compared
	kept := l.keptPage.Load()
	if mayKeep && kept != nil && kept.request == request {
		return kept.found, ctx.Err()
	}
	first := min(limit, math.MaxInt-spareKeys) + spareKeys
	found, err := newSurvey(l.table, of, 0, first).run(ctx)
	if mayKeep && err == nil {
		l.keptPage.Store(&keptPage{request, found})
	}
	return found, err
}

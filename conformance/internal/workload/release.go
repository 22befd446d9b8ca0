package workload

import (
	"context"
	"slices"

	"github.com/stile-lock/stile/conformance/internal/history"
)

// releaseRest releases the grants that the history shows as held, over a new connection. All other connections have
// ended, so no further grant can come.
func (l *Workload) releaseRest(ctx context.Context) {
	type grant struct {
		key   string
		token uint64
	}
	held := map[grant]bool{}
	for _, c := range l.history().Calls {
		if c.Granted() {
			held[grant{c.Key, c.Answer.Token}] = true
		}
		if c.Answer.Op == 'R' {
			delete(held, grant{c.Key, c.Token})
		}
	}
	var releases []history.Request
	for g := range held {
		releases = append(releases, history.Request{Op: 'R', Key: g.key, Token: g.token})
	}
	if len(releases) == 0 {
		return
	}
	c := l.connect(ctx, 0)
	if c == nil {
		l.w.Note("", "could not connect to release %d keys", len(releases))
		return
	}
	defer l.background.Wait()
	defer c.drop()
	for some := range slices.Chunk(releases, atOnce) {
		for _, sent := range c.send(0, some) {
			select {
			case <-sent.done:
			case <-ctx.Done():
				return
			}
		}
	}
}

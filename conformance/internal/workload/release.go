package workload

import (
	"context"
	"slices"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/protocol"
)

// releaseRest releases the grants that the history shows as held, over a new connection. All other connections have
// ended, so no further grant can come. A very long lease doesn't end by itself, so its release comes first, and is
// repeated. A redirect is not followed, because a secret goes only to the address that the user gave (SPEC.md 13.9).
func (l *Workload) releaseRest(ctx context.Context) {
	veryLong, others := l.unreleased()
	l.release(ctx, slices.Concat(veryLong, others))
	for {
		veryLong, _ = l.unreleased()
		if len(veryLong) == 0 {
			return
		}
		select {
		case <-time.After(backOff):
			l.release(ctx, veryLong)
		case <-ctx.Done():
			l.w.Note("", "could not release %d locks whose keys contain /%s, so end them by hand", len(veryLong), veryLongName)
			return
		}
	}
}

// unreleased returns the requests that end what may still be held, with those for the keys of takeVeryLong in their own
// list. An acquire may have been granted without an answer. Only its nonce can end that grant (SPEC.md 6.6).
func (l *Workload) unreleased() (veryLong, others []history.Request) {
	due := map[history.Request]bool{}
	for _, c := range l.history().Calls {
		switch {
		case c.Granted():
			due[history.Request{Op: 'R', Key: c.Key, Token: c.Answer.Token}] = true
		case c.Op == 'A' && c.Answer.Op == 0 && c.Nonce != "":
			due[history.Request{Op: 'C', Key: c.Key, Nonce: c.Nonce}] = true
		case c.Answer.Op == 'C':
			delete(due, history.Request{Op: 'C', Key: c.Key, Nonce: c.Nonce})
		case c.Op == 'R' && (c.Answer.Op == 'R' || c.Answer.Code == protocol.CodeNotHeld):
			delete(due, history.Request{Op: 'R', Key: c.Key, Token: c.Token})
		}
	}
	for r := range due {
		if l.isVeryLong(r.Key) {
			veryLong = append(veryLong, r)
		} else {
			others = append(others, r)
		}
	}
	return veryLong, others
}

// release sends the requests over a new connection, and waits for their answers.
func (l *Workload) release(ctx context.Context, requests []history.Request) {
	if len(requests) == 0 {
		return
	}
	c := l.connect(ctx, 0)
	if c == nil {
		l.w.Note("", "could not connect to release %d keys", len(requests))
		return
	}
	defer l.background.Wait()
	defer c.drop()
	for some := range slices.Chunk(requests, atOnce) {
		for _, sent := range c.send(0, some) {
			select {
			case <-sent.done:
			case <-ctx.Done():
				return
			}
		}
	}
}

package client

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// The pause before Lead joins the queue again doubles with each short term in a
// row, from the first of these to the second.
const (
	leadPauseMin = 100 * time.Millisecond
	leadPauseMax = 30 * time.Second
)

// leadPauseUnserved is the longest pause of a candidate whose acquire has failed (SPEC.md 13.20).
const leadPauseUnserved = 3 * time.Second

// Lead calls fn whenever this client is the leader, until ctx ends. All
// candidates call Lead with the same key; one of them holds it and leads, the
// others wait in the queue. With [Share], up to n of them lead at the same time. fn gets the lock
// of its term, whose [Lock.Token] is greater than that of every earlier term.
//
// While fn runs, the lease is renewed in the background. If that fails, the
// context that fn gets ends when a third of the lease is left (10 seconds at
// most), with the cause [ErrLeaseLost]: fn has this time to return before
// another leader can begin. A leader that was paused for longer can't notice
// in time, so whatever it writes to should check the token.
//
// When fn returns, with an error or without, the next in the queue leads, and
// this client joins the queue again after a pause. The pause grows from 100 ms to
// 30 s while terms are shorter than that. Errors of fn and of the servers go to
// the [Logger].
//
// Lead returns the context's error, or one that no later try can mend:
// [ErrClosed], [ErrBadKey], [ErrInvalid], [ErrForbidden], [ErrNoConnection] for a secret
// that needs TLS, or [errors.ErrUnsupported] for an option that the servers don't know.
// Among the options, [Wait] has no effect.
//
// A leader that others have to find gives its address as [Value]; they follow it
// with [Client.Watch].
func (c *Client) Lead(ctx context.Context, key string, fn func(ctx context.Context, term *Lock) error, opts ...AcquireOption) error {
	key = strings.Clone(key) // errors and log lines outlive the call
	p := newParams(opts)
	p.Wait, p.IsQuiet = 0, true
	for pause := leadPauseMin; ; pause *= 2 {
		var began time.Time
		_, err := c.do(ctx, key, func(ctx context.Context, term *Lock) error {
			if ctx.Err() != nil {
				return ctx.Err() // it was granted just when ctx ended
			}
			began = time.Now()
			ctx, cancel := context.WithCancelCause(ctx)
			defer cancel(nil)
			stop := func(cause error) {
				cancel(cause)
				term.watchOverrun(cause)
			}
			c.step(func(m *machine.Machine) { m.GiveNotice(&term.grant, stop) })
			return fn(ctx, term)
		}, p, false)
		longest := leadPauseMax
		switch {
		case ctx.Err() != nil:
			return &Error{Op: "lead", Key: key, Outcome: DidNotHappen, Err: contextError(ctx)}
		case began.IsZero() && lasting(err):
			return err
		case began.IsZero():
			longest = leadPauseUnserved
		case time.Since(began) > leadPauseMax:
			pause = leadPauseMin
		}
		pause = min(pause, longest)
		c.warn(slog.LevelWarn, "stile: not leading, will join the queue again", "key", key, "reason", err, "pause", pause)
		c.pause(ctx, pause)
	}
}

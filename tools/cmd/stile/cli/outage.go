package cli

import (
	"context"
	"errors"
	"time"

	"github.com/stile-lock/stile/client"
)

// sayIfNoServer warns once if the client has no connection at two looks in a row, until stop is called.
// It also warns without a terminal, because a script that hangs has nothing else to show.
func (a *app) sayIfNoServer(c *client.Client) (stop func()) {
	ctx, cancel := context.WithCancel(a.ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for wasDown := false; ; {
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return
			}
			e, isDown := errors.AsType[*client.Error](c.Connected())
			if isDown && wasDown {
				e.Op = "still trying"
				a.warn("%s; it gives up after --retry-for %v", worded(e, "no server answers"), a.retryFor(defaultRetry))
				return
			}
			wasDown = isDown
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// triesAgain reports whether a --no-wait that has failed with err is repeated. Like a block that skips
// a busy key, stile lock waits for a node, but not for the key (SPEC.md 13.7). mayHold says that an
// earlier try may have been granted, so that the holder may be this process itself until its cancel arrives.
func (a *app) triesAgain(err error, began time.Time, mayHold bool) bool {
	e, failed := errors.AsType[*client.Error](err)
	if !failed || !errors.Is(err, client.ErrTimeout) || time.Since(began) >= a.retryFor(defaultRetry) {
		return false
	}
	return e.Unserved || (mayHold && e.By == a.name())
}

// deliver repeats a keep or a release, which the client gives up after 5 s, for a --retry-for that the user has given.
func (a *app) deliver(send func() error) error {
	giveUp := time.Now().Add(a.retryFor(0))
	err := send()
	for errors.Is(err, client.ErrUndelivered) && time.Now().Before(giveUp) {
		status, _ := explain(err)
		if status != ExitNoServer {
			break // the secret or the certificate was refused
		}
		err = send()
		e, failed := errors.AsType[*client.Error](err)
		if failed {
			e.Outcome = client.MayHaveHappened // by the earlier try
		}
	}
	return err
}

package cli

import (
	"context"
	"errors"
	"strings"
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

// deliver repeats a keep or a release, which the client gives up after 5 s, for a --retry-for that the user has given.
// It doesn't cut the first try short, because a script may set a short STILE_RETRY_FOR for its acquires.
func (a *app) deliver(send func(context.Context) error) error {
	limit := a.retryFor(0)
	ctx, cancel := context.WithTimeout(a.ctx, limit)
	defer cancel()
	err := send(a.ctx)
	for isUndelivered(err) && ctx.Err() == nil {
		next := send(ctx)
		if !errors.Is(next, context.DeadlineExceeded) {
			err = next // otherwise the earlier error says more
		}
		e, isOfClient := errors.AsType[*client.Error](err)
		if isOfClient {
			e.Outcome = client.MayHaveHappened // by another try
		}
	}
	if isUndelivered(err) && limit > 5*time.Second {
		status, text := explain(err)
		return failed(status, "%s", strings.Replace(text, "within 5 seconds", "within --retry-for "+limit.String(), 1))
	}
	return err
}

// isUndelivered is false for a refused secret or certificate, where another try would not help.
func isUndelivered(err error) bool {
	if !errors.Is(err, client.ErrUndelivered) {
		return false
	}
	status, _ := explain(err)
	return status == ExitNoServer
}

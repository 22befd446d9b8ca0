package deadrelease

import (
	"context"

	"github.com/stile-lock/stile/client"
)

func severalDead(locks *client.Locks) error {
	return locks.Release(locks.Context()) // want `this context of the lock ends with Release itself`
}

func severalFine(ctx context.Context, locks *client.Locks) error { return locks.Release(ctx) }

package lostlock

import (
	"context"

	"github.com/stile-lock/stile/client"
)

func severalLost(ctx context.Context, c *client.Client, early bool) error {
	locks, err := c.AcquireAll(ctx, []string{"a", "b"}) // want `the lock in locks is not released on every path`
	if err != nil {
		return err
	}
	if early {
		return nil
	}
	return locks.Release(ctx)
}

func passedOn(ctx context.Context, c *client.Client) (string, uint64) {
	lock, err := c.Acquire(ctx, "a")
	if err != nil {
		return "", 0
	}
	return lock.Detach()
}

// Package unusedtoken has writes under a lock of which nobody sees the token,
// and others.
package unusedtoken

import (
	"context"
	"database/sql"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/client/fence/fencesql"
)

const update = "UPDATE orders " + "SET state = 'sent' WHERE id = $1"

func inDo(ctx context.Context, c *client.Client, db *sql.DB) error {
	return c.Do(ctx, "orders/42", func(ctx context.Context, _ *client.Lock) error {
		if _, err := db.ExecContext(ctx, update, 42); err != nil { // want `this write is not fenced: nothing uses the lock's token, so a holder that lost its lease can still write`
			return err
		}
		_, err := db.ExecContext(ctx, update, 43)
		return err
	})
}

func inOnceAndLead(ctx context.Context, c *client.Client, db *sql.DB) error {
	c.RunOnce(ctx, "nightly", client.Every(24*time.Hour), func(ctx context.Context, _ *client.Lock) error {
		_, err := db.ExecContext(ctx, update, 42) // want `this write is not fenced`
		return err
	})
	return c.Lead(ctx, "leader", func(ctx context.Context, _ *client.Lock) error {
		_, err := db.ExecContext(ctx, update, 42) // want `this write is not fenced`
		return err
	})
}

func unnamed(ctx context.Context, c *client.Client, conn *sql.Conn) error {
	return c.Do(ctx, "orders/42", func(context.Context, *client.Lock) error {
		// want +1 `this write is not fenced`
		_, err := conn.ExecContext(ctx, `
			delete from orders where id = 42`)
		return err
	})
}

func inTx(ctx context.Context, c *client.Client, tx *sql.Tx) error {
	return c.Do(ctx, "orders/42", func(ctx context.Context, lock *client.Lock) error {
		lock.Keep(ctx, time.Minute)
		func() {
			tx.Exec("REPLACE INTO orders VALUES (1)") // want `this write is not fenced`
		}()
		return nil
	})
}

func deferred[T any](ctx context.Context, c *client.Client, db *sql.DB, t T) error {
	lock, err := c.TryAcquire(ctx, "orders/42")
	if err != nil {
		return err
	}
	defer lock.Release(ctx)
	go lock.Renew(ctx)
	_, err = db.Exec("MERGE INTO orders VALUES (1)", t) // want `this write is not fenced`
	return err
}

var guard fencesql.Guard

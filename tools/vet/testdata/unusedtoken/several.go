package unusedtoken

import (
	"context"
	"database/sql"

	"github.com/stile-lock/stile/client"
)

func severalUnfenced(ctx context.Context, c *client.Client, db *sql.DB) error {
	return c.DoAll(ctx, []string{"a", "b"}, func(ctx context.Context, _ *client.Locks) error {
		_, err := db.ExecContext(ctx, "DELETE FROM orders") // want `this write is not fenced`
		return err
	})
}

func hourlyUnfenced(ctx context.Context, c *client.Client, db *sql.DB) (client.OnceResult, error) {
	return c.RunOnce(ctx, "a", client.Hour(nil), func(ctx context.Context, _ *client.Lock) error {
		_, err := db.ExecContext(ctx, "DELETE FROM orders") // want `this write is not fenced`
		return err
	})
}

func ifFreeUnfenced(ctx context.Context, c *client.Client, db *sql.DB) (bool, error) {
	return c.RunIfFree(ctx, "a", func(ctx context.Context, _ *client.Lock) error {
		_, err := db.ExecContext(ctx, "DELETE FROM orders") // want `this write is not fenced`
		return err
	})
}

package fencesql

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// Handle is a *sql.DB, *sql.Conn or *sql.Tx.
type Handle interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// CreateTable creates the table unless it exists. Concurrent calls are safe. If
// the table exists, the caller needs no privilege to create tables.
func (g Guard) CreateTable(ctx context.Context, db Handle) error {
	create := g.SchemaSQL()
	var exists bool
	// Only PostgreSQL has this function, so the query also identifies the database.
	look := db.QueryRowContext(ctx, `SELECT to_regclass($1) IS NOT NULL`, g.table()).Scan(&exists)
	switch {
	case exists:
		return nil
	case look == nil:
		create = oneAtATime(create)
	}
	if _, err := db.ExecContext(ctx, create); err != nil {
		if look != nil {
			err = fmt.Errorf("%w (looking for it: %w)", err, look)
		}
		return fmt.Errorf("fencesql: creating the table %s: %w", g.table(), err)
	}
	return nil
}

// oneAtATime wraps a statement in an advisory lock, because concurrent CREATE
// TABLE IF NOT EXISTS can fail in PostgreSQL. The lock's number is STILE in ASCII.
func oneAtATime(statement string) string {
	quotes := "$stile$"
	for strings.Contains(statement, quotes) {
		quotes = "$x" + quotes[1:]
	}
	return `DO ` + quotes + ` BEGIN
PERFORM pg_advisory_xact_lock(357896375365);
` + statement + `;
END ` + quotes
}

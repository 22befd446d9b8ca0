// Package fencesql guards data in PostgreSQL or SQLite: a row of a table
// remembers the greatest token of each key, and one statement in the writer's
// own transaction checks and remembers.
//
//	var guard fencesql.Guard // and once, at set-up: guard.CreateTable(ctx, db)
//
//	err := c.Do(ctx, "doc/7", func(ctx context.Context, lock *client.Lock) error {
//		return guard.Do(ctx, db, nil, lock, func(tx *sql.Tx) error { // commits inside the lock
//			_, err := tx.ExecContext(ctx, `UPDATE doc SET body = $1 WHERE id = 7`, body)
//			return err
//		})
//	})
//	if errors.Is(err, fence.ErrStale) {
//		// a later holder has used the guard; nothing was written
//	}
//
// # Transactions
//
// The check locks the key's row until the transaction ends. So the guarded
// transactions of one key run one after the other, even for shares.
//
// At READ COMMITTED, PostgreSQL's default, statements after the check see
// everything that earlier transactions of the key have committed. At REPEATABLE
// READ and SERIALIZABLE, a transaction that had to wait gets a serialization
// failure (SQLSTATE 40001). That error says nothing about the token: retry the
// transaction as usual. SQLite has one writer at a time, and returns SQLITE_BUSY
// after its busy_timeout.
//
// Keep guarded transactions short. A holder that is paused inside one blocks the
// next holder, even after its lease has expired. Set PostgreSQL's
// idle_in_transaction_session_timeout to about the lease.
//
// Transactions that check several keys in different orders can deadlock. The
// database then aborts one of them.
//
// A rollback also undoes the check. So a guarded transaction must commit even if
// it only reads; otherwise a stale writer can still change the data after the
// read. In [Guard.Do], return nil for [sql.ErrNoRows], and report it in a
// variable. With savepoints, check before the first one.
//
// The check writes. With [sql.TxOptions.ReadOnly] it fails in PostgreSQL
// (SQLSTATE 25006), and on a standby.
//
// # The table
//
// Use one table per Stile cluster, because tokens of different clusters can't be
// compared. All writers must use the same table. The zero Guard follows the
// connection's search_path, so two roles may find different tables. Set Schema if
// that can happen.
//
// [Guard.SchemaSQL] returns the table's definition. Keys are stored as bytes;
// convert_from(key, 'UTF8') shows them in PostgreSQL. The table has a row for
// every key ever seen. You may delete a row when no client can still have a token
// of its age.
package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/stile-lock/stile/client/fence"
)

// DefaultTable is the name of the table unless [Guard] says otherwise.
const DefaultTable = "stile_fence"

// ErrTokenRange reports a token of 2^63 or more, which doesn't fit a BIGINT. Stile
// never grants one, so such a token has come from elsewhere.
var ErrTokenRange = errors.New("the token is greater than 2^63-1 and does not fit a BIGINT")

// Guard is a table of greatest tokens. The zero value is the table
// [DefaultTable], where the connection finds it. A Guard has no state and may be
// copied.
type Guard struct {
	// Table is its name, "" for DefaultTable. It is quoted, so its case counts.
	Table string

	// Schema is the table's schema, or an attached database in SQLite. With "" the
	// connection chooses, which may differ between roles.
	Schema string
}

func (g Guard) table() string {
	name := g.Table
	if name == "" {
		name = DefaultTable
	}
	if g.Schema != "" {
		return quote(g.Schema) + "." + quote(name)
	}
	return quote(name)
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// SchemaSQL returns the statement that creates the table unless it exists, for
// migration tools. It works in PostgreSQL and SQLite. Concurrent runs can fail in
// PostgreSQL; [Guard.CreateTable] prevents that.
func (g Guard) SchemaSQL() string {
	return `CREATE TABLE IF NOT EXISTS ` + g.table() + ` (
	key   BYTEA  NOT NULL PRIMARY KEY,
	token BIGINT NOT NULL CHECK (token > 0)
)`
}

// CheckSQL returns the statement of the check, for drivers that can't use
// [Guard.CheckRow]. Its parameters are the key, as bytes, and the token, or 1 for
// a share. It returns one BIGINT, the greatest token seen. The grant is stale if
// its token is lower.
func (g Guard) CheckSQL() string {
	// Always update, even if nothing changes, to lock the row.
	return `INSERT INTO ` + g.table() + ` AS seen (key, token) VALUES ($1, $2)
ON CONFLICT (key) DO UPDATE
SET token = CASE WHEN excluded.token > seen.token THEN excluded.token ELSE seen.token END
RETURNING token`
}

// Check accepts the grant if its token is not lower than the greatest one seen
// for the key, and remembers it when tx commits, unless it is that of a share.
// Call it first in the transaction, and roll back on any error.
//
// Check returns a [*fence.StaleError], an error that wraps [fence.ErrInvalid] or
// [ErrTokenRange], or the database's error.
func (g Guard) Check(ctx context.Context, tx *sql.Tx, grant fence.Keyed) error {
	return g.CheckRow(grant, func(query string, args ...any) Row { return tx.QueryRowContext(ctx, query, args...) })
}

// Row is a *sql.Row, or what pgx returns for QueryRow.
type Row interface {
	Scan(dest ...any) error
}

// CheckRow is [Guard.Check] for transactions that are not a *sql.Tx. With pgx:
//
//	err := guard.CheckRow(lock, func(query string, args ...any) fencesql.Row {
//		return tx.QueryRow(ctx, query, args...)
//	})
func (g Guard) CheckRow(grant fence.Keyed, query func(query string, args ...any) Row) error {
	if err := fence.Validate(grant); err != nil {
		return err
	}
	token := grant.Token()
	if token > math.MaxInt64 {
		return fmt.Errorf("fencesql: token %d for %q: %w", token, grant.Key(), ErrTokenRange)
	}
	remember := int64(token)
	if fence.GrantOf(grant).Shared() {
		remember = 1 // the lowest token, which replaces no other
	}
	var seen int64
	if err := query(g.CheckSQL(), []byte(grant.Key()), remember).Scan(&seen); err != nil {
		return err
	}
	if seen < remember {
		// A driver that only queues the statement, as in a batch, leaves seen as it was.
		return fmt.Errorf("fencesql: the check for %q returned %d, less than it stored: the query must run before Scan returns", grant.Key(), seen)
	}
	if uint64(seen) > token {
		return &fence.StaleError{Key: grant.Key(), Token: token, Seen: uint64(seen)}
	}
	return nil
}

// Do runs write in a transaction of its own that begins with [Guard.Check],
// and commits it if write returns nil. Else it is rolled back, also if write
// panics. opts may be nil.
//
// Do returns the errors of Check, write and the database unchanged. It never
// retries.
func (g Guard) Do(ctx context.Context, db *sql.DB, opts *sql.TxOptions, grant fence.Keyed, write func(tx *sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, opts)
	if err != nil {
		return err
	}
	defer tx.Rollback() // does nothing after the commit
	if err := g.Check(ctx, tx, grant); err != nil {
		return err
	}
	if err := write(tx); err != nil {
		return err
	}
	return tx.Commit()
}

package fencetest

import (
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// TestSQLOfTheManual takes the statements as they stand in the manual, to a
// table that has a row already.
func TestSQLOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/fencing.md")
	ok(t, err)
	_, text, _ := strings.Cut(string(page), "```sql\n")
	text, _, _ = strings.Cut(text, "```")
	statements := strings.Split(strings.TrimSuffix(strings.TrimSpace(text), ";"), ";")
	if len(statements) != 3 {
		t.Fatalf("docs/fencing.md has %d statements: %q", len(statements), text)
	}

	test := func(db *sql.DB, parameter string) func(t *testing.T) {
		return func(t *testing.T) {
			run := func(statement string, args ...any) int64 {
				t.Helper()
				result, err := db.Exec(statement, args...)
				ok(t, err)
				n, err := result.RowsAffected()
				ok(t, err)
				return n
			}
			run(`CREATE TABLE doc (id BIGINT PRIMARY KEY, body VARCHAR(50))`)
			run(`INSERT INTO doc VALUES (7, 'old')`)
			run(statements[0])
			run(statements[1])
			update := statements[2]
			for i := 1; parameter != "?" && strings.Contains(update, "?"); i++ {
				update = strings.Replace(update, "?", fmt.Sprint(parameter, i), 1)
			}
			for _, write := range []struct {
				body    string
				token   int64
				written int64
			}{
				{"first", 5, 1}, // a row from before there were tokens
				{"first", 5, 1}, // what is there already
				{"second", 5, 1},
				{"stale", 4, 0},
				{"third", 1<<58 + 1, 1},
				{"stale", 1 << 58, 0},
			} {
				if n := run(update, write.body, write.token, 7, write.token); n != write.written {
					t.Errorf("%q with token %d: %d rows; want %d", write.body, write.token, n, write.written)
				}
			}
			var body string
			if ok(t, db.QueryRow(`SELECT body FROM doc WHERE id = 7`).Scan(&body)); body != "third" {
				t.Errorf("in the end the row has %q", body)
			}
			run(`DROP TABLE doc`)
		}
	}
	for _, driver := range drivers {
		t.Run("PostgreSQL by "+driver, func(t *testing.T) { test(openPostgres(t, driver), "$")(t) })
	}
	t.Run("SQLite", func(t *testing.T) { test(openSQLite(t, "WAL", 10*time.Second), "?")(t) })
	t.Run("MariaDB", func(t *testing.T) { test(openMariaDB(t), "?")(t) })
}

package fencesql_test

import (
	"testing"

	"github.com/stile-lock/stile/client/fence/fencesql"
)

type grant struct{}

func (grant) Key() string   { return "door" }
func (grant) Token() uint64 { return 5 }

// queued is the row of a driver that runs its statement later.
type queued struct{}

func (queued) Scan(...any) error { return nil }

func TestCheckNeedsTheRow(t *testing.T) {
	if (fencesql.Guard{}).CheckRow(grant{}, func(string, ...any) fencesql.Row { return queued{} }) == nil {
		t.Error("the check passed without having seen the row")
	}
}

package cli

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/listing"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

type accountsCommand struct {
	Account string `arg:"" optional:"" help:"Only this account."`
	JSON    bool   `help:"Print the list as JSON."`
}

// Help is shown by --help, and in the man page.
func (*accountsCommand) Help() string {
	return `Lists the accounts with their quotas and how much of each is in use. The secret of an account shows only that account.

HELD and WAITING are counted on the active node. max-connections applies to each node separately, so CONNECTIONS shows the highest count of any node. A dash means no limit. MAX-HOLD, the longest time for one lock, is shown if any account has that limit.

Exit status: 0 if any node answered, with a warning for each one that did not; 122 if none answered, 125 if the nodes refused the request.`
}

func (k *accountsCommand) Run(a *app) error {
	api, err := a.admin()
	if err != nil {
		return err
	}
	answers := adminapi.All(a.ctx, api, func(ctx context.Context, addr string) (*adminapi.Accounts, error) {
		return api.Accounts(ctx, addr, k.Account)
	})
	all := adminapi.MergeAccounts(answers)
	if all == nil {
		return noNode(answers)
	}
	if k.JSON {
		err = a.json(all)
	} else {
		a.showAccounts(all.Accounts)
	}
	missing := errorsOf(answers)
	if len(missing) > 0 {
		a.warn("not every node gave its accounts:\n  %s", lines(missing, "  "))
	}
	if !all.Active {
		a.warn("the locks are counted in the copy of %s, which does not serve clients: add the active node to --admin", shown.Text(all.Node))
	}
	return err
}

func errorsOf[T any](answers []adminapi.Answer[T]) (errs []error) {
	for _, n := range answers {
		if n.Err != nil {
			errs = append(errs, n.Err)
		}
	}
	return errs
}

func timeLimit(seconds float64) string {
	if seconds <= 0 {
		return "-"
	}
	return short(time.Duration(seconds * float64(time.Second)))
}

func (a *app) showAccounts(all []adminapi.AccountState) {
	if len(all) == 0 {
		a.println(normal, "There are no accounts.")
		return
	}
	columns := []string{"ACCOUNT", "HELD", "MAX-HELD", "WAITING", "MAX-WAITING", "CONNECTIONS", "MAX-CONNECTIONS", "MAX-LEASE"}
	limitsHolds := slices.ContainsFunc(all, func(s adminapi.AccountState) bool { return s.MaxHold > 0 })
	if limitsHolds {
		columns = append(columns, "MAX-HOLD")
	}
	t := &listing.Listing{Columns: columns, Spare: []string{"MAX-HOLD", "MAX-LEASE"}}
	for _, s := range all {
		style, cells := normal, []string{shown.Text(s.Name)}
		for _, q := range []struct{ used, most int64 }{{s.Held, s.MaxHeld}, {s.Waiting, s.MaxWaiting}, {s.Connections, s.MaxConnections}} {
			most := "-"
			if q.most > 0 {
				most = strconv.FormatInt(q.most, 10)
			}
			if q.most > 0 && q.used >= q.most {
				style = bad
			}
			cells = append(cells, strconv.FormatInt(q.used, 10), most)
		}
		cells = append(cells, timeLimit(s.MaxLease))
		if limitsHolds {
			cells = append(cells, timeLimit(s.MaxHold))
		}
		t.Add(style, cells...)
	}
	t.Draw(widthOf(a.Out), a.println)
	for _, s := range all {
		if s.Problem != "" {
			a.say(bad, "! "+shown.Text(s.Problem))
		}
	}
}

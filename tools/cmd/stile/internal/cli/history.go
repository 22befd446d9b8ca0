package cli

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/listing"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

type historyCommand struct {
	Prefix string `arg:"" optional:"" help:"Only keys that begin with this prefix."`
	Exact  bool   `help:"PREFIX is the whole key."`
	Limit  int    `default:"50" help:"Maximum number of grants (${default})."`
	JSON   bool   `help:"Print the list as JSON."`
}

// Help is shown by --help, and in the man page.
func (*historyCommand) Help() string {
	return `Lists the grants that have ended, most recent first; stile keys lists those that are still held. Each node remembers the last 10 grants per key for a few thousand keys, until it restarts. The answers of all nodes are merged; a node that is missing in --admin is asked through another node. stiled --audit-log keeps a lasting record.

The column HOW says how the grant ended: released, cancelled, expired, broken (and by whom), done (the holder left a record, as stile once does), or lost-in-merge (two nodes were active, and the other node's grant won). In async and sync mode, an entry is marked as uncertain if two nodes may have been active at the time. A time with ~ comes from the log of a node that has restarted. If the cluster had no active node for a while, such a time is too late by that amount.

Exit status: 0 if any node answered, with a warning for each one that did not; 122 if none answered, 125 if they refused the request or run with --history off.`
}

func (k *historyCommand) Run(a *app) error {
	if k.Limit < 1 || k.Limit > maxPage {
		return failed(ExitFailure, "--limit %d is out of range: want 1 to %d", k.Limit, maxPage)
	}
	if k.Exact && k.Prefix == "" {
		return failed(ExitFailure, "--exact needs a key: stile history KEY --exact")
	}
	api, err := a.admin()
	if err != nil {
		return err
	}
	answers := api.Histories(a.ctx, adminapi.HistoryQuery{Prefix: k.Prefix, Exact: k.Exact, Limit: k.Limit})
	missing := []string{}
	for _, n := range answers {
		if n.Err != nil {
			missing = append(missing, n.Err.Error())
		}
	}
	if len(missing) == len(answers) {
		return noNode(answers)
	}
	h := adminapi.MergeHistories(answers, k.Limit)
	if k.JSON {
		err = a.json(struct {
			adminapi.History
			Errors []string `json:"errors"`
		}{h, missing})
	} else {
		k.show(a, h)
	}
	if len(missing) > 0 {
		a.warn("grants may be missing, as not every node gave its history:\n  %s", strings.Join(missing, "\n  "))
	}
	if h.More && !k.JSON {
		a.warn("there are older grants: give a longer PREFIX or a higher --limit")
	}
	return err
}

// subject names what the command has looked for.
func (k *historyCommand) subject() string {
	switch {
	case k.Exact:
		return "lock on the key " + strconv.Quote(k.Prefix)
	case k.Prefix != "":
		return "lock with the prefix " + strconv.Quote(k.Prefix)
	}
	return "lock"
}

func (k *historyCommand) show(a *app, h adminapi.History) {
	grants := h.Grants
	if len(grants) == 0 {
		a.say(normal, "The nodes remember no "+k.subject()+" that has ended since "+h.Since.Local().Format(time.DateTime)+".")
		a.say(normal, "`stile keys` lists the locks that are still held.")
		return
	}
	accounts := slices.ContainsFunc(grants, func(g adminapi.EndedGrant) bool { return g.Account != "" })
	values := slices.ContainsFunc(grants, func(g adminapi.EndedGrant) bool { return g.RawValue() != "" })
	// optional appends the cells of the columns that only some listings have.
	optional := func(cells []string, account, value string) []string {
		if accounts {
			cells = append(cells, account)
		}
		if values {
			cells = append(cells, value)
		}
		return cells
	}
	t := &listing.Listing{
		Columns: optional([]string{"KEY", "TOKEN", "HOLDER", "ENDED AT", "WAITED", "HELD FOR", "HOW"}, "ACCOUNT", "VALUE"),
		Spare:   []string{"VALUE", "ACCOUNT", "TOKEN", "WAITED"},
		Next:    []string{"HOLDER", "HELD FOR"},
	}
	for _, g := range grants {
		how := shown.Text(g.Ended)
		if g.By != "" {
			how += " by " + shown.Text(g.By)
		}
		if g.Uncertain {
			how += " (uncertain)"
		}
		at := g.Time.Local().Format(time.DateTime)
		if g.Approximate {
			at = "~" + at
		}
		cells := []string{
			shown.Text(g.RawKey()), strconv.FormatUint(g.Token, 10), orDash(g.Client),
			at, brief(g.Waited), brief(g.Held), how,
		}
		t.Add(normal, optional(cells, orDash(g.Account), orDash(g.RawValue()))...)
	}
	t.Draw(widthOf(a.Out), a.println)
}

// brief is short, with milliseconds for the many grants that last less than a second.
func brief(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return short(d)
}

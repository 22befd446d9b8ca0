package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/listing"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

type oldSecretsCommand struct {
	Account string `arg:"" optional:"" help:"Only this account."`
	Close   bool   `help:"Close these connections. It needs ACCOUNT and the admin secret."`
	JSON    bool   `help:"Print the connections of each node as JSON."`
}

// Help is shown by --help, and in the man page.
func (*oldSecretsCommand) Help() string {
	return `Lists the connections that use an old secret of their account. The first line of an account's secret file is the current secret. SECRET is "second line" for the other secret in the file, which is still accepted, and "removed" for a secret that has just been removed, until the node has closed the connection. No secret is ever shown.

It knows only accounts. A connection that uses the client secret of --secret-file is never listed.

--close ends these connections, and frees no lock. A client connects again by itself, so a client that is then listed again lacks the new secret.

Each node has its own connections, so give all nodes in --admin. Requests over HTTP appear with the address of the node that passes them on, and only for a few seconds after the last request.

Exit status: 0 if every node of the cluster answered; 1 if some did not, or are missing in --admin; 122 if none answered, 125 if the nodes refused the request.`
}

func (k *oldSecretsCommand) Run(a *app) error {
	if k.Close && k.Account == "" {
		return failed(ExitFailure, "--close needs an account: stile old-secrets ACCOUNT --close")
	}
	api, err := a.admin()
	if err != nil {
		return err
	}
	ask := api.OldSecrets
	if k.Close {
		ask = api.CloseOldSecrets
	}
	answers := adminapi.All(a.ctx, api, func(ctx context.Context, addr string) (*adminapi.OldSecrets, error) {
		return ask(ctx, addr, k.Account)
	})
	var nodes []*adminapi.OldSecrets
	for _, n := range answers {
		if n.Got != nil {
			nodes = append(nodes, n.Got)
		}
	}
	if len(nodes) == 0 {
		return noNode(answers)
	}
	missing := a.leftOut(api, errorsOf(answers))
	if k.JSON {
		err = a.json(struct {
			Nodes  []*adminapi.OldSecrets `json:"nodes"`
			Errors []string               `json:"errors"`
		}{nodes, missing})
	} else {
		a.showOldSecrets(nodes, k.Close)
	}
	if err == nil && len(missing) > 0 {
		return failed(ExitUnwell, "other nodes may still have such connections:\n  %s", strings.Join(missing, "\n  "))
	}
	return err
}

// leftOut describes the nodes of the cluster that have failed with these errors, or else those that
// --admin lacks.
func (a *app) leftOut(api *adminapi.Client, errs []error) []string {
	texts := []string{}
	if len(errs) == 0 {
		nodes := adminapi.All(a.ctx, api, api.Status)
		errs = errorsOf(nodes)
		for _, addr := range adminapi.Unasked(nodes) {
			texts = append(texts, "the node "+shown.Text(addr)+" was not asked: add its admin address to --admin")
		}
	}
	if len(errs) > 0 {
		return strings.Split(lines(errs, ""), "\n")
	}
	return texts
}

func (a *app) showOldSecrets(nodes []*adminapi.OldSecrets, closed bool) {
	t := &listing.Listing{
		Columns: []string{"ACCOUNT", "CLIENT", "ADDRESS", "NODE", "OPEN FOR", "SECRET"},
		Spare:   []string{"NODE", "ADDRESS"},
		Next:    []string{"CLIENT"},
	}
	total, listed := 0, 0
	for _, n := range nodes {
		total += n.Total
		listed += len(n.Connections)
		for _, c := range n.Connections {
			secret := "removed"
			if c.Accepted {
				secret = "second line"
			}
			t.Add(normal, shown.Text(c.Account), orDash(c.Client), orDash(c.Addr), shown.Text(n.Node), short(time.Since(c.Since)), secret)
		}
	}
	if total == 0 {
		a.println(normal, "No connection uses an old secret of an account. Connections with the client secret are not checked.")
		return
	}
	t.Draw(widthOf(a.Out), a.println)
	if total > listed {
		a.println(normal, fmt.Sprintf("and %d more", total-listed))
	}
	if closed {
		a.println(normal, fmt.Sprintf("Connections closed: %d.", total))
	}
}

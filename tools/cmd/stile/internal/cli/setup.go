package cli

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/setup"
)

type setupCommand struct {
	Create  setupCreateCommand  `cmd:"" help:"Make the CA, the secrets, the URLs and all files of a new cluster."`
	Account setupAccountCommand `cmd:"" help:"Add a team's account with its URL, remove it, or give it a new secret."`
	Renew   setupRenewCommand   `cmd:"" help:"Issue new certificates for the nodes."`
	Nodes   setupNodesCommand   `cmd:"" help:"Add, replace or remove nodes, or change the replication mode."`
}

// Help is shown by --help.
func (*setupCommand) Help() string {
	return `These commands work on one directory, and connect to nothing. Each prints the steps that bring its change to the machines.

    stile setup create prod 10.0.0.1 10.0.0.2 10.0.0.3
    stile setup account prod billing --keys billing/
    stile setup renew prod
    stile setup nodes prod 10.0.0.1 10.0.0.2 10.0.0.9`
}

type setupCreateCommand struct {
	Dir         string   `arg:"" help:"A new or empty directory."`
	Host        []string `arg:"" sep:"none" help:"The name or IP address of each node, with an optional port. The next port is the node's admin port."`
	Replication *string  `enum:"quorum,sync,async" help:"The replication mode (quorum for three or more nodes, otherwise sync)."`
	CertName    []string `placeholder:"HOST,…" help:"Further names for all certificates, such as that of a load balancer."`
}

// Help is shown by --help, and in the man page.
func (*setupCreateCommand) Help() string {
	return `The first HOST is the preferred active node. Each node listens on all addresses of its machine, and tells others to reach it at its HOST. With loopback hosts, the nodes run from their folders on this machine:

    stile setup create demo localhost:7000 localhost:7002 localhost:7004

No secret is printed. The URLs are in DIR/clients.url and DIR/operators.url.`
}

func (k *setupCreateCommand) Run(a *app) error {
	return a.setUp(func(ctx context.Context) (string, error) {
		return setup.Create(ctx, k.Dir, k.Host, orEmpty(k.Replication), k.CertName)
	})
}

type setupAccountCommand struct {
	Dir       string   `arg:"" help:"The cluster's directory."`
	Account   string   `arg:"" help:"The name of the account."`
	Keys      []string `xor:"action" placeholder:"PREFIX,…" help:"Add the account, which may lock the keys with these prefixes."`
	Remove    bool     `xor:"action" help:"Remove the account."`
	NewSecret bool     `xor:"action" help:"Give the account a new secret beside the old one."`
}

func (k *setupAccountCommand) Run(a *app) error {
	return a.setUp(func(ctx context.Context) (string, error) {
		switch {
		case k.Remove:
			return setup.RemoveAccount(ctx, k.Dir, k.Account)
		case k.NewSecret:
			return setup.RotateAccount(ctx, k.Dir, k.Account)
		}
		return setup.AddAccount(ctx, k.Dir, k.Account, k.Keys)
	})
}

type setupRenewCommand struct {
	Dir      string   `arg:"" help:"The cluster's directory."`
	CertName []string `placeholder:"HOST,…" help:"Add these names to all certificates, from now on."`
}

func (k *setupRenewCommand) Run(a *app) error {
	return a.setUp(func(ctx context.Context) (string, error) { return setup.Renew(ctx, k.Dir, k.CertName) })
}

type setupNodesCommand struct {
	Dir         string   `arg:"" help:"The cluster's directory."`
	Host        []string `arg:"" sep:"none" help:"All nodes of the new list."`
	Replication *string  `enum:"quorum,sync,async" help:"Change to this replication mode, with downtime."`
}

func (k *setupNodesCommand) Run(a *app) error {
	return a.setUp(func(ctx context.Context) (string, error) {
		return setup.ChangeNodes(ctx, k.Dir, k.Host, orEmpty(k.Replication))
	})
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// setUp prints the steps of a command. A signal lets the command undo its changes first.
func (a *app) setUp(command func(context.Context) (string, error)) error {
	for _, f := range a.model.Flags {
		if f.Group != nil && a.given[f.Name] > 0 {
			return failed(ExitFailure, "--%s is for commands that connect to nodes, and stile setup doesn't: leave it out, and see stile setup --help", f.Name)
		}
	}
	ctx, stop := signal.NotifyContext(a.ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	steps, err := command(ctx)
	if err != nil {
		return err
	}
	_, err = io.WriteString(a.Out, steps)
	return err
}

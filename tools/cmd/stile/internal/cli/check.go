package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/probe"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// checkRetry outlasts a failover, and the start of nodes.
const checkRetry = 5 * time.Second

var endsWithPort = lazy.Regexp(`:[0-9]+$`)

type checkCommand struct {
	Prefix string `arg:"" optional:"" help:"The beginning of the random key, for an account that may lock only some keys: up to 223 bytes."`
}

// Help is shown by --help, and in the man page.
func (*checkCommand) Help() string {
	return `Run it where your application or job runs, with the same variables. It needs no admin port.

    stile check
    stile check billing/    # for an account that may lock only billing/…

It tries each address, and each IP address of a name, over several new connections. Each connection asks for the same random key, which one lock table grants only once. Two grants that are held at the same time prove that the nodes are not one cluster. stile then releases the key. If no node can be reached for the release, the key is freed after 20s.

It can't see a node that its connections don't reach: a backup server of a load balancer, or the other nodes behind a sticky balancer, which sends all connections to one node. Check those with the nodes' own addresses in --addrs. Behind a proxy, it proves only that the active node works: stop that node, and check again.

Exit status: 0 if locks work, 1 for two lock tables or an address that doesn't work, 122 if no address works, 125 for a refused secret, certificate or key.`
}

func (k *checkCommand) Run(a *app) error {
	settings, err := k.settings(a)
	if err != nil {
		return err
	}
	a.say(normal, fmt.Sprintf("Checking %s, %s.", shown.Text(strings.Join(settings.Addrs, ",")), a.originOfAddrs()))
	if k.Prefix != "" {
		a.say(normal, fmt.Sprintf("The random key begins with %s.", shown.Text(k.Prefix)))
	}
	signals := catchSignals()
	ctx, stopWatching := untilSignal(a.ctx, signals)
	result := probe.Run(ctx, settings)
	got := stopWatching()
	signal.Stop(signals) // the output may block, and then a signal must end stile
	if got != nil {
		return interrupted(got)
	}
	lines, err := reportOf(result)
	for _, line := range lines {
		a.say(line.style(), line.String())
	}
	return err
}

func (k *checkCommand) settings(a *app) (*probe.Settings, error) {
	isValid := len(k.Prefix) <= probe.MaxPrefix && protocol.ValidKey([]byte(k.Prefix+"key"))
	if !isValid {
		return nil, failed(ExitFailure, "the prefix can't begin a key: give up to %d bytes without spaces and control characters", probe.MaxPrefix)
	}
	if endsWithPort().MatchString(k.Prefix) {
		a.warn("warning: %q is taken as the beginning of the key: to check an address, give it with --addrs", k.Prefix)
	}
	credentials := a.firstCredentials()
	if credentials.err != nil {
		return nil, credentials.err
	}
	a.warnOfDamagedCA()
	// With a context that has ended, the client only validates the addresses and the name.
	ended, cancel := context.WithCancel(a.ctx)
	cancel()
	_, err := client.Dial(ended, a.addrs(), client.Name(a.name()))
	if errors.Is(err, client.ErrInvalid) {
		return nil, err
	}
	return &probe.Settings{
		Addrs: probe.Split(a.addrs()), Name: a.name(), Secret: credentials.secret, TLS: credentials.tls, Plaintext: a.Plaintext,
		Prefix: k.Prefix, RetryFor: a.retryFor(checkRetry), LookUp: net.DefaultResolver.LookupHost,
	}, nil
}

func (a *app) originOfAddrs() string {
	_, isInEnvironment := os.LookupEnv("STILE_ADDRS")
	switch {
	case a.given["addrs"] > 0:
		return "from --addrs"
	case a.url != nil:
		return "from " + a.url.Variable
	case isInEnvironment:
		return "from STILE_ADDRS"
	}
	return "the default, which only this machine shares: to share locks with other machines, set STILE_URL or STILE_ADDRS"
}

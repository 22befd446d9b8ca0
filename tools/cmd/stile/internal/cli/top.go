package cli

import (
	"time"

	"golang.org/x/term"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/top"
)

type topCommand struct {
	Every time.Duration `default:"1s" help:"Time between two updates, at least 100ms (${default})."`
}

// Help is shown by --help, and in the man page.
func (*topCommand) Help() string {
	return `Keyboard: q quits, w sorts by queue length, h by how long keys are held, space pauses, up and down scroll through the keys.

Problems are listed below the nodes; stile status shows all of them. The keys come from the active node or, if that does not answer, from a standby. The title of the list then names that standby.

A narrow terminal hides the epoch, the expired leases, one of the two addresses of a node, and the token, and then shortens long keys and names in the middle. stile keys shows them in full.`
}

func (k *topCommand) Run(a *app) error {
	if k.Every < 100*time.Millisecond {
		return failed(ExitFailure, "--every %v is too short: want 100ms or more", k.Every)
	}
	out := fileOf(a.Out)
	if out == nil || !term.IsTerminal(int(out.Fd())) || a.In == nil || !term.IsTerminal(int(a.In.Fd())) {
		return failed(ExitFailure, "top needs a terminal: use `stile status` and `stile keys`, which have --json, too")
	}
	api, err := a.admin()
	if err != nil {
		return err
	}
	return top.Run(a.ctx, api, top.Options{Every: k.Every, In: a.In, Out: out, Colour: a.colour()})
}

package cli

import (
	"fmt"

	"github.com/stile-lock/stile/client"
)

type keyOfCommand struct {
	Text string `arg:"" help:"Any text. Put -- before it if it may begin with a dash."`
}

// Help is shown by --help, and in the man page.
func (*keyOfCommand) Help() string {
	return `The clients of all languages make the same key from the same text. No server is asked.

    stile lock "$(stile key-of "orders/$customer")" -- ./bill`
}

func (k *keyOfCommand) Run(a *app) error {
	_, err := fmt.Fprintln(a.Out, client.KeyOf(k.Text))
	return err
}

package cli

import (
	"fmt"

	"github.com/stile-lock/stile/tools/cmd/stile/shelldoc"
)

type completionCommand struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help is shown by --help, and in the man page.
func (*completionCommand) Help() string {
	return `To install the completions for new shells:

    bash: stile completion bash > ~/.local/share/bash-completion/completions/stile
    zsh:  stile completion zsh > a directory of $fpath, as _stile
    fish: stile completion fish > ~/.config/fish/completions/stile.fish

To load them into a running bash:

    source <(stile completion bash)`
}

func (k *completionCommand) Run(a *app) error {
	_, err := fmt.Fprint(a.Out, shelldoc.Completion(k.Shell, a.model))
	return err
}

type manCommand struct{}

// Help is shown by --help, and in the man page.
func (manCommand) Help() string { return "To read the man page:\n\n    stile man | man -l -" }

func (manCommand) Run(a *app) error {
	_, err := fmt.Fprint(a.Out, shelldoc.Man(a.model, shelldoc.Page{
		Section: 1,
		Summary: "run commands under a lock, and operate Stile",
		More: []shelldoc.Part{
			{Title: "EXIT STATUS", Items: []shelldoc.Item{
				{Name: "0", Text: "Success. lock, once: the command exited with 0. once also exits with 0 if another machine has run it."},
				{Name: "1", Text: "status: something is wrong with the cluster. break: done, but not yet known to the standbys."},
				{Name: "121", Text: "The lock was busy. lock --conflict-exit-code sets another status."},
				{Name: "122", Text: "No server answered, or none is active."},
				{Name: "123", Text: "The lock is not held (any more), or was lost while the command ran."},
				{Name: "124", Text: "lock, once: the command was ended by --max-hold."},
				{Name: "125", Text: "Any other failure of stile: wrong usage, an unreadable file, unwritable output, or a secret or certificate that either side refuses."},
				{Name: "126, 127", Text: "lock, once, lead: the command can't be started, or was not found."},
				{Name: "128+N", Text: "lock, once, lead: signal N ended the command, or the wait for the key."},
			}},
			{Title: "FILES", Items: []shelldoc.Item{
				{Name: "URL files", Text: "One URL, for STILE_URL_FILE. Keep them private: chmod 600."},
				{Name: "Secret files", Text: "One line without spaces. Keep them private: chmod 600."},
			}},
			{Title: "SEE ALSO", Text: "stiled(1), flock(1)"},
		},
	}))
	return err
}

// Package top is the live view of `stile top`: the nodes, and the keys with the
// longest queues or held the longest.
package top

import (
	"context"
	"os"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/colorprofile"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
)

// Options of the view.
type Options struct {
	Every   time.Duration // between two polls
	In, Out *os.File      // a terminal
	Colour  bool
}

// timeout of a request for the status. A node that does not answer delays the view of the others.
const timeout = time.Second

// Run shows the view until the user quits.
func Run(ctx context.Context, api *adminapi.Client, o Options) error {
	api.Timeout = timeout
	opts := []tea.ProgramOption{tea.WithContext(ctx), tea.WithInput(o.In), tea.WithOutput(o.Out)}
	if !o.Colour {
		opts = append(opts, tea.WithColorProfile(colorprofile.Ascii))
	}
	_, err := tea.NewProgram(newModel(o.Every, func() tea.Msg { return poll(ctx, api) }), opts...).Run()
	return err
}

// poll requests the status of all nodes and the top keys.
func poll(ctx context.Context, api *adminapi.Client) snapshot {
	s, began := snapshot{}, time.Now()
	s.nodes = adminapi.All(ctx, api, api.Status)
	counted := time.Now()
	if best := adminapi.Best(adminapi.OnePage(ctx, s.nodes, api.Top)); best != nil {
		s.page = best.Got
	}
	s.at = time.Now()
	s.took, s.listing = s.at.Sub(began), s.at.Sub(counted)
	return s
}

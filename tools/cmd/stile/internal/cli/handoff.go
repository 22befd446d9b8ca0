package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
)

type handoffCommand struct {
	Node *nodeID `arg:"" optional:"" help:"The id of the node, as stile status --json shows it. Default: the standby of highest priority."`
}

type nodeID uint8

// Decode implements kong.MapperValue.
func (id *nodeID) Decode(ctx *kong.DecodeContext) error {
	t, err := ctx.Scan.PopValue("id")
	if err != nil {
		return err
	}
	n, err := strconv.ParseUint(t.String(), 0, 8)
	if err != nil {
		return fmt.Errorf("%q is not the id of a node: give the number after # in its entry of --peers, or else its position there, from 0; `stile status --json` shows it as cluster.id", t.String())
	}
	*id = nodeID(n)
	return nil
}

// Help is shown by --help, and in the man page.
func (*handoffCommand) Help() string {
	return `Use a handoff, for example, when the standbys can reach the active node but clients can't. No call fails and no lock is lost.

The new active node keeps the role until it stops or fails, or until the next stile handoff. It does not give the role back to a node of higher priority by itself.

This command always needs the admin secret: use the operators' URL, or give --admin-secret-file.`
}

func (h *handoffCommand) Run(a *app) error {
	api, err := a.admin()
	if err != nil {
		return err
	}
	nodes := adminapi.All(a.ctx, api, api.Status)
	if refusedAll(nodes) {
		return failed(ExitFailure, "%w\nA handoff needs the admin secret.", noNode(nodes))
	}
	var tried []error
	for _, addr := range likelyFirst(nodes) {
		active, err := api.HandOff(a.ctx, addr, (*uint8)(h.Node))
		var e *adminapi.Error
		switch {
		case err == nil:
			_, err = fmt.Fprintf(a.Out, "Node %d is active.\n", active)
			return err
		case !errors.As(err, &e) || e.Code == "not-active":
			tried = append(tried, err)
		default:
			return err
		}
	}
	hint := "Add the admin address of the active node to --admin, or see in the log of a standby why it can't forward the request."
	if slices.ContainsFunc(tried, isClientPort) {
		hint = clientPortHint
	}
	return failed(ExitNoServer, "no active node answered:\n  %s\n%s", lines(tried, "  "), hint)
}

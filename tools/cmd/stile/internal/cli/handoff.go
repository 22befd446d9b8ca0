package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
)

type handoffCommand struct {
	Node *string `arg:"" optional:"" help:"The node's address or host, as stile status shows it, or the node's id. Default: the standby of highest priority."`
}

// target returns the id of the node, or nil for the default.
func (h *handoffCommand) target(nodes []adminapi.Answer[adminapi.Status]) (*uint8, error) {
	if h.Node == nil {
		return nil, nil
	}
	number, err := strconv.ParseUint(*h.Node, 0, 8)
	if err == nil {
		return new(uint8(number)), nil
	}
	if len(namesOf(nodes)) == 0 {
		return nil, noNode(nodes)
	}
	id, err := idOf(*h.Node, nodes)
	return &id, err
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
	target, err := h.target(nodes)
	if err != nil {
		return err
	}
	var tried []error
	for _, addr := range likelyFirst(nodes) {
		active, err := api.HandOff(a.ctx, addr, target)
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

package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"charm.land/lipgloss/v2"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/probe"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// checkLine is a line of the report of stile check.
type checkLine struct{ mark, text string }

const (
	markOK   = "ok"
	markNote = "note"
	markFail = "FAIL"
)

func (l checkLine) String() string { return fmt.Sprintf("%-5s %s", l.mark, l.text) }

func (l checkLine) style() lipgloss.Style {
	if l.mark == markFail {
		return bad
	}
	return normal
}

const oneClusterHint = "Give all nodes the same --peers, which lists each node by its own address, and give clients the addresses of one cluster only. " +
	"If that is so already, the network between the nodes is partitioned: see `stile status`."

// reportOf returns the lines for a result, and an error with the cures unless all is well.
func reportOf(r probe.Result) (lines []checkLine, err error) {
	var cures []string
	status := ExitNoServer
	isAccepted := slices.ContainsFunc(r.Targets, (*probe.Target).HasAccepted)
	for _, t := range r.Targets {
		line := lineOf(t)
		lines = append(lines, line)
		if line.mark != markFail {
			continue
		}
		ofTarget, cure := cureOf(t)
		if isAccepted {
			cure = cureAtTheNode(cure)
		}
		status = max(status, ofTarget) // a refusal says more than a node that is away
		if !slices.Contains(cures, cure) {
			cures = append(cures, cure)
		}
	}
	switch {
	case len(r.Tables) > 1:
		lines = append(lines, severalTablesOf(r))
		cures = slices.Insert(cures, 0, oneClusterHint)
		return lines, failed(ExitUnwell, "these nodes are not one cluster, so a key can have two holders\n%s", strings.Join(cures, "\n"))
	case len(r.Tables) == 0 && len(cures) == 0:
		return lines, failed(ExitNoServer, "no grant was confirmed, as during a failover\n%s.", waitsHint)
	case len(r.Tables) == 0:
		return lines, failed(status, "locks don't work from here\n%s", strings.Join(cures, "\n"))
	}
	lines = append(lines, oneTableOf(r))
	if len(cures) == 0 { // a node that has failed may have answered a hello
		lines = append(lines, failoverOf(r))
	}
	if !slices.ContainsFunc(r.Targets, isOnAnotherMachine) {
		lines = append(lines, checkLine{markNote, "these are loopback addresses: another machine shares these locks only if it reaches the same cluster"})
	}
	if len(cures) > 0 {
		return lines, failed(ExitUnwell, "a lock was granted, but an address doesn't work\n%s", strings.Join(cures, "\n"))
	}
	return append(lines, checkLine{markOK, "locks work from here"}), nil
}

func isOnAnotherMachine(t *probe.Target) bool { return !t.IsLocal && !t.IsOfUnusedIPVersion }

func lineOf(t *probe.Target) checkLine {
	name := shown.Text(t.String())
	switch {
	case t.IsOfUnusedIPVersion:
		return checkLine{markNote, fmt.Sprintf("%s: %s; clients use the name's other IP addresses", name, shown.Text(t.Err.Error()))}
	case t.Err != nil:
		return checkLine{markFail, fmt.Sprintf("%s: %s", name, shown.Text(t.Err.Error()))}
	}
	var does []string
	if t.Serves {
		does = append(does, "serves")
	}
	if len(t.Redirects) > 0 {
		does = append(does, "redirects to "+shown.Text(strings.Join(t.Redirects, " and ")))
	}
	return checkLine{markOK, name + " " + strings.Join(does, ", or ")}
}

// cureOf returns what to do about a target that has failed, and the exit status if no other target works.
func cureOf(t *probe.Target) (status int, cure string) {
	var code protocol.Code
	refusal, isRefusal := errors.AsType[*client.ServerError](t.Err)
	if isRefusal {
		code = refusal.Code
	}
	switch code {
	case protocol.CodeForbidden:
		return ExitFailure, "This account may not lock the key: give a prefix that it may lock, as in `stile check billing/`."
	case protocol.CodeNoRoom, protocol.CodeOverQuota:
		return ExitFailure, "A limit is reached: release locks, or have the limit raised."
	case protocol.CodeNoActive, protocol.CodeStopping:
		return ExitNoServer, waitsHint + "."
	}
	status, cure = cureForNoServer(&client.Error{Addrs: []client.AddrError{{Addr: t.Addr, Reason: t.Err.Error(), Err: t.Err}}})
	_, isRedirect := errors.AsType[*probe.RedirectError](t.Err)
	switch {
	case isRedirect: // the target itself has accepted the client
		return ExitNoServer, cure
	case t.HasAnswered() && status == ExitNoServer && !isRefusal:
		return status, "Only some connections work, as through a load balancer with a node that is down or hangs: `stile status` shows which."
	}
	return status, cure
}

// cureAtTheNode replaces the advice to change the client's TLS or secret, which some node has accepted as they are.
func cureAtTheNode(cure string) string {
	switch cure {
	case giveTLSHint, leaveOutTLSHint, clientCertificateHint, secretHint:
		return "One node accepts this client, and another does not: check the addresses, and give all nodes the same settings for TLS and secrets."
	case noNodeOrTLSHint:
		return noNodeHint
	}
	return cure
}

func oneTableOf(r probe.Result) checkLine {
	if r.HasLostGrant {
		return checkLine{markNote, "a grant was lost, as in a failover, so the number of lock tables is unknown: check again"}
	}
	return checkLine{markOK, fmt.Sprintf("one lock table: %d connections asked for a random key, and one got it", r.Connections)}
}

func severalTablesOf(r probe.Result) checkLine {
	var where []string
	for _, t := range r.Tables {
		where = append(where, shown.Text(t.String()))
	}
	through := strings.Join(slices.Compact(where), " and ")
	return checkLine{markFail, fmt.Sprintf("%d lock tables: a random key had %[1]d holders at the same time, through %s", len(r.Tables), through)}
}

// failoverOf tells what the hellos show. They can't show more, because no hello names a node's peers, and a node that
// forwards has the active node's hello.
func failoverOf(r probe.Result) checkLine {
	var nodes []string
	inCluster, inQuorum, redirects := false, false, false
	for _, t := range r.Targets {
		nodes = append(nodes, t.Nodes...)
		inCluster = inCluster || t.InCluster
		inQuorum = inQuorum || t.InQuorum
		redirects = redirects || len(t.Redirects) > 0
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	isOneNode := len(nodes) == 1 || !redirects // one node may have several addresses, but of two nodes one redirects
	mayBeForwarded := !redirects && slices.ContainsFunc(r.Targets, (*probe.Target).MayBeProxy)
	switch {
	case len(nodes) == 0:
		return checkLine{markNote, "failover is unknown: the server does not tell whether it has peers"}
	case !inCluster:
		return checkLine{markNote, "no failover: the node has no peers, so locks stop while it is down"}
	case mayBeForwarded:
		return checkLine{markNote, "only the active node has answered, which is normal behind a load balancer or a Service. " +
			"If that node has peers, test the failover: stop " + shown.Text(nodes[0]) + ", and check that a lock is still granted"}
	case isOneNode:
		return checkLine{markNote, "no failover: the addresses name only one node, so locks stop while it is down. " +
			"If it has peers, list their addresses too"}
	case inQuorum && len(nodes) == 2:
		return checkLine{markNote, "only two nodes in quorum mode have answered: a failover needs a third node, whose address must be listed too"}
	}
	return checkLine{markOK, fmt.Sprintf("%d nodes of the cluster have answered: if it has more nodes, list their addresses too", len(nodes))}
}

package cli

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/listing"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

type statusCommand struct {
	JSON bool `help:"Print the status of each node as JSON."`
}

// Help is shown by --help, and in the man page.
func (*statusCommand) Help() string {
	return `The first table lists the nodes of STILE_URL or --admin. In a cluster, a second table shows each node's view of the other nodes, its peers. Below are each node's role with the reason, the replication mode, the cluster version, when each node's certificate expires, and all problems. Give the admin addresses of all nodes, so that unreachable ones are listed too.

ADMIN is the node's admin address, and NODE is its address for clients. The active node serves clients, and a standby redirects them. READY is the result of /readyz: a standby is ready when it has the complete lock table. HELD counts the held keys, and WAITING the requests that wait for them. EPOCH rises when a node becomes active, which keeps tokens rising. The cluster version says which formats all nodes read, and matters only in an upgrade.

LAG counts the changes that PEER has not applied yet. REPLICATING means that NODE sends its changes to PEER, which as a rule only the active node does. IN SYNC appears in sync and quorum mode, and shows whether the standby keeps up with the active node.

Exit status: 0 if all these nodes answered and are ready, one of them serves, and there is no problem; 1 if there is a problem, 122 if no node answered, 125 if the nodes refused the request. In a rolling restart, check the exit status before you stop each node.`
}

func (k *statusCommand) Run(a *app) error {
	api, err := a.admin()
	if err != nil {
		return err
	}
	nodes := adminapi.All(a.ctx, api, api.Status)
	if k.JSON {
		type node struct {
			Admin  string           `json:"admin"`
			Error  string           `json:"error,omitempty"`
			Status *adminapi.Status `json:"status,omitempty"`
		}
		list := make([]node, len(nodes))
		for i, n := range nodes {
			list[i] = node{Admin: n.Addr, Status: n.Got}
			if n.Err != nil {
				list[i].Error = n.Err.Error()
			}
		}
		if err := a.json(struct {
			Nodes    []node   `json:"nodes"`
			Problems []string `json:"problems"`
		}{list, adminapi.ProblemsOf(nodes).All()}); err != nil {
			return err
		}
	} else {
		a.showStatus(nodes)
	}
	return a.judge(nodes, !k.JSON)
}

// judge prints the problems, if asked to, and returns the exit status.
func (a *app) judge(nodes []adminapi.Answer[adminapi.Status], verbose bool) error {
	if !slices.ContainsFunc(nodes, func(n adminapi.Answer[adminapi.Status]) bool { return n.Got != nil }) {
		return noNode(nodes)
	}
	wrong := adminapi.ProblemsOf(nodes).All()
	if len(wrong) == 0 {
		return nil
	}
	if verbose {
		fmt.Fprintln(a.Out)
		for _, p := range wrong {
			a.say(bad, "! "+p)
		}
	}
	return &exitError{status: ExitUnwell}
}

// noNode returns the error when no admin server has answered.
func noNode[T any](answers []adminapi.Answer[T]) error {
	var errs []error
	for _, n := range answers {
		var e *adminapi.Error
		if errs = append(errs, n.Err); errors.As(n.Err, &e) {
			return failed(ExitFailure, "%s", lines(errs, "")) // it answered, and refused
		}
	}
	status, hint := adminHint(errs)
	return failed(status, "no node answered:\n  %s\n%s", lines(errs, "  "), hint)
}

func lines(errs []error, indent string) string {
	var texts []string
	for _, err := range errs {
		texts = append(texts, err.Error())
	}
	return strings.Join(texts, "\n"+indent)
}

// adminHint returns the exit status and what to do when no admin server has answered.
// A server that is running but does not match the settings is a usage error.
func adminHint(errs []error) (status int, hint string) {
	for _, err := range errs {
		var certificate *tls.CertificateVerificationError
		var other *adminapi.SettingsError
		switch {
		case errors.As(err, &certificate):
			return ExitFailure, certificateHint(certificate, "the nodes' certificates", "--admin")
		case errors.As(err, &other):
			return ExitFailure, adminSettingsHint
		}
	}
	if slices.ContainsFunc(errs, isClientPort) {
		return ExitNoServer, clientPortHint
	}
	if !slices.ContainsFunc(errs, func(err error) bool { return !adminapi.TimedOut(err) }) {
		return ExitNoServer, silentAdminHint
	}
	return ExitNoServer, noAdminHint
}

const (
	adminSettingsHint = "Correct the address in --admin or STILE_ADMIN_ADDRS, or the TLS flags."
	silentAdminHint   = "Is the process or its machine stopped, or does the network drop packets? Or are --admin or STILE_ADMIN_ADDRS wrong?"
	noAdminHint       = "Is a node running, and are --admin or STILE_ADMIN_ADDRS right? They have the --admin addresses of the nodes, not those for clients."
)

const clientPortHint = "--admin and STILE_ADMIN_ADDRS take the admin port, 5626 by default. The client port, 5625 by default, belongs in --addrs or STILE_ADDRS."

func isClientPort(err error) bool { return errors.Is(err, adminapi.ErrClientPort) }

func (a *app) showStatus(nodes []adminapi.Answer[adminapi.Status]) {
	t := &listing.Listing{
		Columns: []string{"ADMIN", "NODE", "ROLE", "CLIENTS ARE", "READY", "EPOCH", "HELD", "WAITING", "CONNECTIONS", "UP", "RELEASE"},
		Spare:   []string{"RELEASE", "EPOCH", "NODE", "CONNECTIONS", "UP"},
	}
	for _, n := range nodes {
		if n.Err != nil {
			t.Add(bad, n.Addr, "-", adminapi.Failure(n.Err))
			continue
		}
		s := n.Got
		style := normal
		if s.Serves() {
			style = good
		}
		t.Add(style,
			n.Addr, s.Addr, s.RoleName(), s.Cluster.ClientsAre(), yesNo(s.Ready), s.Cluster.Epoch, strconv.Itoa(s.Held), strconv.Itoa(s.Waiting),
			strconv.Itoa(s.Connections), short(time.Since(s.Started)), shown.Text(releaseOf(s)),
		)
	}
	t.Draw(widthOf(a.Out), a.println)
	nodes = adminapi.Distinct(nodes)
	columns := []string{"NODE", "PEER", "ROLE", "REACHABLE", "REPLICATING", "LAG", "LAST HEARTBEAT"}
	sync := slices.ContainsFunc(nodes, func(n adminapi.Answer[adminapi.Status]) bool {
		return n.Got != nil && n.Got.Cluster.Sync
	})
	if sync {
		columns = append(columns, "IN SYNC")
	}
	peers := &listing.Listing{Columns: columns, Next: []string{"LAST HEARTBEAT", "REPLICATING"}}
	for _, n := range nodes {
		if n.Got == nil {
			continue
		}
		for _, p := range n.Got.Cluster.Peers {
			lag, silent := "-", "-"
			if p.Lag != nil {
				lag = strconv.FormatUint(*p.Lag, 10)
			}
			if p.Silent != nil {
				silent = short(time.Duration(*p.Silent * float64(time.Second)))
			}
			cells := []string{n.Got.Addr, p.Addr, p.Role, yesNo(p.Reachable), yesNo(p.Replicating), lag, silent}
			if sync {
				inSync := "-" // only replies of the active node wait
				if c := n.Got.Cluster; c.Sync && c.Role == "active" {
					inSync = yesNo(slices.Contains(c.InSync, p.ID))
				}
				cells = append(cells, inSync)
			}
			peers.Add(normal, cells...)
		}
	}
	if !peers.Empty() {
		fmt.Fprintln(a.Out)
		peers.Draw(widthOf(a.Out), a.println)
	}
	fmt.Fprintln(a.Out)
	for _, n := range nodes {
		if n.Got != nil && n.Got.Cluster.Reason != "" {
			a.say(normal, fmt.Sprintf("%s is %s: %s", n.Got.Addr, n.Got.RoleName(), shown.Text(n.Got.Cluster.Reason)))
		}
	}
	if line := replicationMode(nodes); line != "" {
		a.say(normal, line)
	}
	if line := clusterVersion(nodes); line != "" {
		a.say(normal, line)
	}
	for _, line := range certificateLines(nodes, time.Now()) {
		a.say(normal, line)
	}
	if note := adminapi.AccountNote(nodes); note != "" {
		a.say(normal, note)
	}
}

// certificateLines tells when the certificate of each node expires. A node without TLS has no line, and
// neither has a node of a release that doesn't tell.
func certificateLines(nodes []adminapi.Answer[adminapi.Status], now time.Time) (lines []string) {
	for _, n := range nodes {
		if n.Got == nil || n.Got.CertificateExpires.IsZero() {
			continue
		}
		at := n.Got.CertificateExpires
		date := at.UTC().Format("2006-01-02 15:04 MST")
		when := "expires on " + date + ", in " + short(at.Sub(now))
		if at.Before(now) {
			when = "expired on " + date
		}
		lines = append(lines, "The certificate of "+shown.Text(n.Got.Addr)+" "+when)
	}
	return lines
}

// releaseOf is the node's version, or its commit if it was built without one.
func releaseOf(s *adminapi.Status) string {
	if s.Version != "devel" || s.Commit == "" || s.Commit == "unknown" {
		return s.Version
	}
	return s.Commit[:min(len(s.Commit), 12)]
}

// replicationMode returns a line with the replication mode, or "" if no node has answered. It names
// the nodes if they disagree.
func replicationMode(nodes []adminapi.Answer[adminapi.Status]) string {
	var modes, each []string
	for _, n := range nodes {
		if s := n.Got; s != nil {
			modes = append(modes, s.Replication)
			each = append(each, s.Replication+" at "+s.Addr)
		}
	}
	modes = slices.Compact(modes)
	if len(modes) > 1 {
		modes = each
	}
	text := strings.Join(modes, ", ")
	if text == "" {
		return ""
	}
	return "Replication mode: " + shown.Text(text)
}

// clusterVersion returns a line with the cluster version. It names the nodes if they disagree, or
// if some allow a higher version.
func clusterVersion(nodes []adminapi.Answer[adminapi.Status]) string {
	var versions, each, higher []string
	for _, n := range nodes {
		s := n.Got
		if s == nil {
			continue
		}
		version := strconv.Itoa(s.ClusterVersion)
		versions, each = append(versions, version), append(each, version+" at "+shown.Text(s.Addr))
		if s.MaxClusterVersion > s.ClusterVersion {
			higher = append(higher, fmt.Sprintf("; %s allows %d", shown.Text(s.Addr), s.MaxClusterVersion))
		}
	}
	if versions = slices.Compact(versions); len(versions) == 0 {
		return ""
	} else if len(versions) > 1 {
		versions = each
	}
	return "Cluster version: " + strings.Join(versions, ", ") + strings.Join(higher, "")
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

type keysCommand struct {
	Prefix  string `arg:"" optional:"" help:"Only keys that begin with this prefix."`
	Limit   int    `default:"1000" help:"Maximum number of keys (${default})."`
	Waiters int    `default:"10" help:"Maximum number of waiters to list per key (${default})."`
	JSON    bool   `help:"Print the list as JSON."`
}

// Help is shown by --help, and in the man page.
func (*keysCommand) Help() string {
	return `ENDS IN is the rest of the lease, which the holder can renew. A row with "waiting" in place of a token is a waiter, in the order of the queue. Its times say how long it has waited, and when it gives up.

The list comes from the active node, through a standby if necessary. If the active node does not answer, it comes from a standby, which does not know the holders' addresses.

"gone" after an address means that the holder is disconnected but still holds the lock, as after stile acquire. A dash means that the node does not know the holder's name or address. After a failover, the new active node knows the name, but at first not the address. "breaking" in the column ENDS IN means that stile break --soft has stopped the renewals.

Nothing is shortened or left out. If the table is wider than the terminal, some columns move below their row, and a long key gets a line of its own. In a pipe, each row is one line.

A listing of more than 10,000 keys is printed page by page. Columns can get wider from one page to the next, and the header is repeated if a page needs a further column. If the node stops answering midway, the exit status is 125, and the JSON is left unfinished.`
}

// Limits of one page of the admin server: keys, and waiters per key.
const (
	maxPage    = 10_000
	maxWaiters = 1000
)

func (k *keysCommand) Run(a *app) error {
	if k.Limit < 1 {
		return failed(ExitFailure, "--limit %d is too low: want 1 or more", k.Limit)
	}
	if k.Waiters < 0 || k.Waiters > maxWaiters {
		return failed(ExitFailure, "--waiters %d is out of range: want 0 to %d", k.Waiters, maxWaiters)
	}
	api, err := a.admin()
	if err != nil {
		return err
	}
	q := adminapi.Query{Prefix: k.Prefix, Limit: min(k.Limit, maxPage), Waiters: k.Waiters}
	b, pages, err := best(a.ctx, api, q)
	if err != nil {
		return err
	}
	var out keyPrinter = &keyTable{a: a, prefix: k.Prefix}
	if k.JSON {
		out = &keyJSON{a: a}
	}
	ctx, cancel := context.WithCancel(a.ctx)
	defer cancel()
	page, at := b.Got, b.At
	for listed := 0; ; {
		hasPrinted := listed > 0
		listed += len(page.Keys)
		last := !page.More() || listed >= k.Limit
		q.Limit = min(k.Limit-listed, maxPage)
		next := pageRequest(ctx, api, b.Addr, q.After(page))
		// The node works on the next page while this one is printed. But a second page makes the node sort
		// its keys, so that request waits until the reader has taken the first page.
		if hasPrinted && !last {
			go next()
		}
		if !out.print(page, at, last) {
			return nil // Run reports the failed write, unless the reader has merely closed the pipe
		}
		if last {
			break
		}
		answer := next()
		if answer.Err != nil {
			return failed(ExitFailure, "the listing broke off after key number %d, so the output is incomplete: %w; run the command again", listed, answer.Err)
		}
		page, at = answer.Got, answer.At
	}
	if k.JSON {
		return nil
	}
	if !page.Active {
		a.warn("%s", a.copyOf(api, page.Node, pages))
	}
	if page.More() {
		a.warn("there are more keys: give a longer PREFIX or a higher --limit")
	}
	return nil
}

// copyOf explains why a listing is not from a serving node, with the problems of the
// cluster. It requests the status of nodes that answered before; the others would only
// time out again.
func (a *app) copyOf(api *adminapi.Client, node string, pages []adminapi.Answer[adminapi.Page]) string {
	failed := map[string]error{}
	for _, p := range pages {
		if p.Err != nil {
			failed[p.Addr] = p.Err
		}
	}
	nodes := adminapi.All(a.ctx, api, func(ctx context.Context, addr string) (*adminapi.Status, error) {
		if err := failed[addr]; err != nil {
			return nil, err
		}
		return api.Status(ctx, addr)
	})
	text := "this is the copy of " + shown.Text(node)
	for _, n := range nodes {
		if n.Got == nil || n.Got.Addr != node {
			continue
		}
		if c := &n.Got.Cluster; c.Role == "active" && !n.Got.Serves() {
			text = "this is the table of " + shown.Text(node)
		}
		if text += ", which is " + shown.Text(n.Got.RoleName()); n.Got.Serves() {
			text += " now"
		}
	}
	if wrong := adminapi.ProblemsOf(nodes).All(); len(wrong) > 0 {
		text += ":\n  " + strings.Join(wrong, "\n  ")
	}
	return text
}

// best returns the answer of the active node, or else of any.
func best(ctx context.Context, api *adminapi.Client, q adminapi.Query) (*adminapi.Answer[adminapi.Page], []adminapi.Answer[adminapi.Page], error) {
	pages := api.EnoughPages(ctx, q)
	b := adminapi.Best(pages)
	if b == nil {
		return nil, nil, noNode(pages)
	}
	return b, pages, nil
}

// tableOfKeys returns an empty table for keys.
func tableOfKeys(with optionalColumns) *listing.Listing {
	columns := []string{"KEY", "TOKEN", "HOLDER", "ADDRESS", "HELD FOR", "ENDS IN", "WAITING"}
	return &listing.Listing{
		Columns: with.appendTo(columns, "ACCOUNT", "SHARE", "VALUE"),
		Spare:   []string{"VALUE", "ADDRESS", "ACCOUNT", "SHARE"},
		Next:    []string{"HOLDER"},
	}
}

// addKeys adds the rows for a page of keys.
func addKeys(t *listing.Listing, keys []adminapi.Holding, now time.Time, with optionalColumns) {
	for _, h := range keys {
		row := func(key, waiting string, g adminapi.Grant) {
			endsIn := short(g.Until.Sub(now))
			if g.Breaking {
				endsIn += ", breaking"
			}
			cells := []string{
				key, strconv.FormatUint(g.Token, 10), orDash(g.Holder.Client), addrOf(g.Holder),
				short(now.Sub(g.Since)), endsIn, waiting,
			}
			t.Add(normal, with.appendTo(cells, orDash(g.Account), shareOf(g.Share), orDash(g.RawValue()))...)
		}
		row(shown.Text(string(h.Key)), strconv.Itoa(h.Waiting), h.Grant)
		for _, g := range h.Others {
			row("", "", g)
		}
		if more := h.Holders - 1 - len(h.Others); more > 0 {
			t.Add(normal, "", fmt.Sprintf("and %d more holders", more))
		}
		for _, w := range h.Waiters {
			limit := "no limit"
			if w.Until != nil {
				limit = short(w.Until.Sub(now))
			}
			cells := []string{"", "waiting", orDash(w.Client), orDash(w.Addr), short(now.Sub(w.Since)), limit, ""}
			t.Add(normal, with.appendTo(cells, "", shareOf(w.Share), "")...)
		}
		if more := h.Waiting - len(h.Waiters); more > 0 && len(h.Waiters) > 0 {
			t.Add(normal, "", fmt.Sprintf("and %d more", more))
		}
	}
}

// isShared reports whether a holder or a waiter of the key allows others beside it.
func isShared(h adminapi.Holding) bool {
	return h.Share != nil || slices.ContainsFunc(h.Waiters, func(w adminapi.Waiter) bool { return w.Share != nil })
}

func hasValue(h adminapi.Holding) bool {
	return h.RawValue() != "" || slices.ContainsFunc(h.Others, func(g adminapi.Grant) bool { return g.RawValue() != "" })
}

func hasAccount(h adminapi.Holding) bool {
	return h.Account != "" || slices.ContainsFunc(h.Others, func(g adminapi.Grant) bool { return g.Account != "" })
}

// shareOf shows how many may hold a key together.
func shareOf(share *int) string {
	switch {
	case share == nil:
		return "-"
	case *share == 0:
		return "any"
	}
	return strconv.Itoa(*share)
}

func addrOf(w adminapi.ClientInfo) string {
	if w.Gone {
		return w.Addr + ", gone"
	}
	return orDash(w.Addr)
}

type breakCommand struct {
	Key   string `arg:"" help:"The key."`
	Token uint64 `type:"token" required:"" placeholder:"N" help:"The holder's token, as shown by stile keys. If KEY has passed to another holder meanwhile, nothing is broken."`
	Soft  bool   `help:"Refuse the holder's renewals, and pass KEY on when the holder has released it or its lease has ended."`
	Yes   bool   `short:"y" help:"Do not ask for confirmation."`
	JSON  bool   `help:"Print key, token and the next holder's token as JSON."`
}

// Help is shown by --help, and in the man page.
func (*breakCommand) Help() string {
	return `Prefer --soft, which gives the holder time to stop before KEY passes on. The holder learns of the loss at its next renewal. KEY passes on when the holder has released it, or when its lease has ended. The command does not wait for that.

A soft break does not stop a program that hangs: when the lease ends, the next holder runs beside it. End that process first, unless stile lock, once or lead runs it.

Without --soft, KEY is granted to the next waiter at once, as if the lease had expired. The old holder is not stopped: it learns of the loss when it next renews its lease, and until then only fencing tokens protect the resource. So make sure first that the old holder is dead.

Exit status: 0 if the lock was broken; 1 if the lock was broken, but the standbys have not confirmed the break; 123 if KEY is not held with this token.

The active node logs the break. This command needs the admin secret: use the operators' URL, or give --admin-secret-file. An account's secret can break only that account's locks.

If the nodes have no admin secret, make sure that the holder is dead, and then run stile release KEY --token N instead.`
}

func (k *breakCommand) Run(a *app) error {
	api, err := a.admin()
	if err != nil {
		return err
	}
	if !k.Yes {
		if ok, err := a.confirm(func() string { return k.question(a.ctx, api) }); err != nil || !ok {
			return err
		}
	}
	b, err := breakLock(a.ctx, api, adminapi.Key(k.Key), k.Token, k.Soft)
	if e, ok := errors.AsType[*noSecretError](err); ok {
		return k.adviseRelease(a, e)
	}
	if err != nil {
		return err
	}
	if k.JSON {
		if err := a.json(struct {
			jsonKey
			Token     uint64 `json:"token"`
			Text      uint64 `json:"token_text,string"`
			NextToken uint64 `json:"next_token,omitempty"`
			NextText  uint64 `json:"next_token_text,omitempty,string"`
			Uncertain bool   `json:"uncertain,omitempty"`
			Soft      bool   `json:"soft,omitempty"`
			EndsInMS  int64  `json:"ends_in_ms,omitempty"`
		}{jsonKeyOf(k.Key), b.Token, b.Token, b.NextToken, b.NextToken, b.Uncertain, k.Soft, b.EndsIn.Milliseconds()}); err != nil {
			return err
		}
	}
	if b.Uncertain && k.Soft {
		return failed(ExitUncertain, "the renewals of %s are refused, but the standbys have not confirmed that: if the active node fails now, the holder may keep the lock.\nCheck with `stile keys %[1]s`, and break it again if token %d is not shown as breaking.", shown.Text(k.Key), k.Token)
	}
	if b.Uncertain {
		return failed(ExitUncertain, "%s was broken, but the standbys have not confirmed it: if the active node fails now, the old holder may have it again.\nCheck with `stile keys %[1]s`, and break it again if it is still held with token %d.", shown.Text(k.Key), k.Token)
	}
	if k.JSON {
		return nil
	}
	if b.EndsIn > 0 {
		fmt.Fprintf(a.Out, "%s is breaking: it passes on when its holder has released it, or in %s at the latest.\n", shown.Text(k.Key), short(b.EndsIn))
		return nil
	}
	next := "that grant has ended, and no waiter was granted the key"
	if b.NextToken > 0 {
		next = fmt.Sprintf("the next waiter holds it with token %d", b.NextToken)
	}
	fmt.Fprintf(a.Out, "%s is broken: %s.\n", shown.Text(k.Key), next)
	return nil
}

// questionLimit is how long stile break looks for the grant before it asks.
const questionLimit = 5 * time.Second

// question says what the break would do. If no node shows the grant, the break itself reports why.
func (k *breakCommand) question(ctx context.Context, api *adminapi.Client) string {
	ctx, cancel := context.WithTimeout(ctx, questionLimit)
	defer cancel()
	isRecord := func(h adminapi.Holding) bool { return h.Token == k.Token && h.Record }
	b, _, err := best(ctx, api, adminapi.Only(adminapi.Key(k.Key)))
	if err == nil && slices.ContainsFunc(b.Got.Keys, isRecord) {
		return fmt.Sprintf("The job of %s is done: token %d is the record of a finished `once`. Remove the record? The job can then run again in this period.", shown.Text(k.Key), k.Token)
	}
	if k.Soft {
		return fmt.Sprintf("Refuse the renewals of %s with token %d? The key passes on when the holder has released it, or its lease has ended.", shown.Text(k.Key), k.Token)
	}
	return fmt.Sprintf("Take %s from the holder of token %d? The holder is not stopped and may work on for a while.", shown.Text(k.Key), k.Token)
}

// confirm asks the user, which needs a terminal.
func (a *app) confirm(question func() string) (bool, error) {
	if a.In == nil || !term.IsTerminal(int(a.In.Fd())) {
		return false, failed(ExitFailure, "can't ask for confirmation without a terminal: give --yes")
	}
	fmt.Fprintf(a.Err, "%s [y/N] ", question())
	line, _ := bufio.NewReader(a.In).ReadString('\n')
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return true, nil
	}
	return false, failed(ExitFailure, "nothing was done")
}

// breakLock sends the request to one server after the other until the active node has
// answered. Other nodes refuse it without an effect.
func breakLock(ctx context.Context, api *adminapi.Client, key adminapi.Key, token uint64, soft bool) (*adminapi.Broken, error) {
	send := api.Break
	if soft {
		send = api.SoftBreak
	}
	began := time.Now()
	nodes := adminapi.All(ctx, api, api.Status)
	if refusedAll(nodes) {
		return nil, failed(ExitFailure, "%w\nA break needs the admin secret, or the secret of the holder's account.", noNode(nodes))
	}
	var tried []error
	active, unanswered := "", false
	for _, addr := range likelyFirst(nodes) {
		b, err := send(ctx, addr, key, token)
		if err == nil {
			return b, nil
		}
		var e *adminapi.Error
		if !errors.As(err, &e) {
			tried, unanswered = append(tried, err), true
			continue
		}
		switch e.Code {
		case "not-active":
			active = cmp.Or(active, e.Active)
			tried = append(tried, err)
			continue
		case "no-active":
			tried = append(tried, err)
			continue
		case "not-held":
			return nil, failed(ExitLost, "%s is not held, so there is nothing to break", shown.Text(string(key)))
		case "token":
			return nil, failed(ExitLost, "%s is held with another token, %d: another client has it now. Check with `stile keys %s` before you break that", shown.Text(string(key)), e.Token, shown.Text(string(key)))
		}
		if hasNoSecret(e, api.Secret != "") {
			return nil, noSecretAt(ctx, api, nodes, addr)
		}
		return nil, err
	}
	status, hint := adminHint(tried)
	const see = "`stile status` shows each node's view of the others."
	switch refused := slices.ContainsFunc(tried, func(err error) bool { var e *adminapi.Error; return errors.As(err, &e) }); {
	case active != "" && unanswered:
		status, hint = ExitNoServer, "According to the others, the active node is "+shown.Text(active)+". It did not answer, or its admin address is missing in --admin. "+see
	case active != "":
		status, hint = ExitNoServer, "The active node is "+shown.Text(active)+": add its admin address to --admin, or see in the log of a standby why it can't forward the request."
	case refused:
		status, hint = ExitNoServer, "The nodes that answered know of no active node. "+see
	}
	took := ""
	if slices.ContainsFunc(tried, adminapi.TimedOut) {
		took = fmt.Sprintf(" in %v, one after the other", time.Since(began).Round(time.Second))
		hint += "\nA node that did not answer may still break the lock when it resumes, if it is active then and the token is the same."
	}
	return nil, failed(status, "no active node answered%s:\n  %s\n%s", took, lines(tried, "  "), hint)
}

// refusedAll reports whether no server returned its status, and one refused the secret.
// The secret is not sent again then, because nodes count wrong ones.
func refusedAll(nodes []adminapi.Answer[adminapi.Status]) (refused bool) {
	for _, n := range nodes {
		var e *adminapi.Error
		if n.Got != nil {
			return false
		}
		refused = refused || errors.As(n.Err, &e) && e.Status == http.StatusUnauthorized
	}
	return refused
}

// likelyFirst returns the servers in the order in which to try a break: the one that
// serves first, and those that did not answer last, because each takes a timeout.
func likelyFirst(nodes []adminapi.Answer[adminapi.Status]) []string {
	rank := func(n adminapi.Answer[adminapi.Status]) int {
		switch {
		case n.Got == nil:
			return 2
		case n.Got.Serves():
			return 0
		}
		return 1
	}
	slices.SortStableFunc(nodes, func(a, b adminapi.Answer[adminapi.Status]) int { return rank(a) - rank(b) })
	addrs := make([]string, len(nodes))
	for i, n := range nodes {
		addrs[i] = n.Addr
	}
	return addrs
}

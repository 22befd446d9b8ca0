package admin

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/certs"
)

// idleFor is how long a node may serve no clients before that is a problem: a start,
// a failover and the copy of a large table take less.
const idleFor = time.Minute

// finding is a deviation from normal operation. Readiness and problems are both
// derived from the findings.
type finding struct {
	// unready is why the node is not ready; empty if it is ready all the same.
	// Probes show it without a secret.
	unready string
	// problem is what an operator has to fix; empty if the state is temporary.
	problem string
	// serves: the node is not ready, but a load balancer is to send it clients.
	serves bool
}

// FailedReload is a setting whose changed file is invalid.
type FailedReload struct {
	Setting string
	Err     error
	At      time.Time
}

func (r FailedReload) problem() string {
	return fmt.Sprintf("the changed file of %[2]s is invalid since %[1]s, and the previous content stays in force: %[3]v; fix the file",
		r.At.UTC().Format(time.RFC3339), r.Setting, r.Err)
}

// health is the input for the findings.
type health struct {
	now          time.Time
	stopping     bool
	cluster      contract.Status
	durability   contract.Durability
	usedUp       bool // no fencing token is left
	certificates []certs.Expiry
	reloads      []FailedReload
	accounts     string       // whose secrets or certificates are not in force as written
	barred       []netip.Addr // addresses that sent too many different wrong secrets
	unreachable  string       // why peers can't connect to this node; empty: they can
	dialed       bool         // by nodes of a cluster, and this node has no --peers
}

func (h *health) findings() (all []finding) {
	if h.stopping {
		all = append(all, finding{unready: "stopping"})
	}
	all = append(all, h.ofCluster()...)
	if h.usedUp && h.cluster.Mode == contract.Serve.String() {
		const text = "no fencing token is left, because the next epoch can't be saved: every acquire is refused"
		all = append(all, finding{unready: text, problem: text + "; check the state directory"})
	}
	for _, e := range h.certificates {
		f := finding{problem: e.Problem(h.now)}
		if e.NoClients(h.now) {
			f.unready = "a certificate has expired: no client can connect"
		}
		all = append(all, f)
	}
	for _, r := range h.reloads {
		all = append(all, finding{problem: r.problem()})
	}
	if h.accounts != "" {
		all = append(all, finding{problem: h.accounts})
	}
	if n := len(h.barred); n > 0 {
		from := h.barred[0].String()
		if n > 1 {
			from += fmt.Sprintf(" (and %d more)", n-1)
		}
		all = append(all, finding{problem: "many different wrong secrets from " + from + " within a minute: an attack, or clients with old secrets"})
	}
	if h.unreachable != "" {
		all = append(all, finding{problem: h.unreachable})
	}
	if h.dialed {
		all = append(all, finding{problem: "nodes of a cluster dial this node, which has no --peers and grants locks independently of them: start it with their --peers, or remove it from theirs"})
	}
	return all
}

// noneInSync is the problem of sync mode without a standby that confirms.
const noneInSync = "no standby is in sync: only this node has the recent grants"

// isolated is for contract.Status.Isolated. A rolling restart that went on could stop the only node
// that has the locks.
const isolated = "active, and has reached no peer since its start: it may lack locks, and another node may be active too"

func (h *health) ofCluster() (all []finding) {
	c := &h.cluster
	serves, redirects := c.Mode == contract.Serve.String(), c.Mode == contract.Redirect.String()
	// A state that is usually temporary is a problem once it lasts.
	lasting := func(unready string) finding {
		f := finding{unready: unready}
		if c.Idle >= idleFor && !h.stopping {
			f.problem = fmt.Sprintf("%s, for more than %dm", unready, c.Idle/time.Minute)
		}
		return f
	}
	switch {
	case serves && len(c.Peers) == 0:
	case h.isAlone() && c.Sync:
		all = append(all, finding{problem: noneInSync + "; " + alone})
	case h.isAlone():
		all = append(all, finding{problem: alone})
	case serves && c.Sync && len(c.InSync) == 0:
		all = append(all, finding{problem: noneInSync})
	case serves:
	case redirects && c.CutOff:
		cut := fmt.Sprintf("standby is cut off from the active node %d, and can only redirect clients there", c.Active)
		all = append(all, finding{unready: cut, problem: cut + "; check the network between the two"})
	case redirects && !c.Complete:
		all = append(all, lasting(fmt.Sprintf("standby without a complete copy of the lock table; clients are redirected to node %d", c.Active)))
	case redirects && c.NoData:
		none := fmt.Sprintf("standby receives no data from node %d: the latest locks are lost if that node fails", c.Active)
		all = append(all, finding{unready: none, problem: none + "; see the problems of that node"})
	case redirects:
	case c.Mode == contract.Refuse.String():
		none := c.Role + ": " + c.Reason + "; clients get no-active"
		all = append(all, finding{unready: none, problem: none})
	default:
		f := lasting(c.Role + ", not serving clients (mode " + c.Mode + ")")
		if c.Mode == contract.Hold.String() && slices.ContainsFunc(c.Peers, func(p contract.PeerStatus) bool { return p.Incompatible }) {
			f.unready += ": " + c.Reason
			f.problem = f.unready
		}
		all = append(all, f)
	}
	if c.Isolated {
		all = append(all, finding{unready: isolated, problem: isolated + "; start another node, or fix the network, name lookups or --peers; no other node has its locks", serves: true})
	}
	if c.CannotPersist {
		const cannot = "this node can't write its state directory"
		f := finding{problem: cannot + ", so it can't become active: see its log"}
		if c.Role == contract.Active.String() && c.Mode != contract.Refuse.String() {
			f.problem = cannot + ", so it stops serving when its fencing tokens run out: see its log"
			if c.Sync {
				f.problem = cannot + ": see its log"
			}
		}
		switch {
		case c.Role == contract.Active.String() && c.Mode == contract.Freeze.String():
			f.unready = cannot
		case !serves: // an active node that only lacks a new epoch serves on
			f.unready = cannot + ", so it can't become active"
		}
		all = append(all, f)
	}
	for _, text := range c.Problems {
		all = append(all, finding{problem: text})
	}
	for i := range c.Peers {
		all = append(all, h.ofPeer(&c.Peers[i])...)
	}
	return all
}

// problems returns the problems among the findings.
func problems(all []finding) []string {
	list := []string{}
	for _, f := range all {
		if f.problem != "" {
			list = append(list, f.problem)
		}
	}
	return list
}

// ready reports whether the node serves clients, or redirects them to the active node
// and could take over from it.
func (h *health) ready(all []finding) (text string, ready bool) {
	var why []string
	for _, f := range all {
		if f.unready != "" && !slices.Contains(why, f.unready) {
			why = append(why, f.unready)
		}
	}
	switch c := &h.cluster; {
	case h.stopping:
		return "stopping", false
	case len(why) > 0:
		return "not ready: " + strings.Join(why, "; "), false
	case c.Mode == contract.Redirect.String():
		return fmt.Sprintf("ok: standby, node %d is active", c.Active), true
	case c.Sync && len(c.Peers) > 0 && len(c.InSync) == 0:
		return "ok: active, but " + noneInSync, true
	}
	return "ok: active", true
}

// takesRequests is ready for load balancers.
func (h *health) takesRequests(all []finding) (text string, ready bool) {
	return h.ready(slices.DeleteFunc(slices.Clone(all), func(f finding) bool { return f.serves }))
}

// active reports whether the node serves clients itself, for load balancers.
func (h *health) active(all []finding) (text string, active bool) {
	text, ready := h.takesRequests(all)
	if ready && h.cluster.Mode == contract.Redirect.String() {
		return "not active: " + strings.TrimPrefix(text, "ok: "), false
	}
	return text, ready
}

// health collects what readiness and problems are derived from.
func (s *Server) health() health {
	h := health{now: time.Now(), stopping: s.cfg.Node.Stopping(), cluster: s.cfg.Cluster(), durability: s.cfg.Durability}
	h.barred = append(s.cfg.Node.Barred(), s.wrong.Barred(h.now)...)
	h.dialed = s.cfg.Node.DialedByPeers()
	h.usedUp = s.cfg.TokensUsedUp != nil && s.cfg.TokensUsedUp()
	if s.cfg.Unreachable != nil {
		h.unreachable = s.cfg.Unreachable()
	}
	if s.cfg.Certificates != nil {
		h.certificates = s.cfg.Certificates()
	}
	if s.cfg.FailedReloads != nil {
		h.reloads = s.cfg.FailedReloads()
	}
	h.accounts = s.cfg.Accounts.Problem()
	return h
}

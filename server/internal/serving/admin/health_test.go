package admin

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/protocol/testca"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/settings/certs"
)

// For each state of a node: whether it is ready, and its problems. What makes a node
// unready is a problem as well, unless the case is marked as passing.
func TestHealth(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	ended := certs.Expiry{Which: certs.Node, File: "/etc/node.pem", At: now.Add(-time.Hour), NoClientsFrom: now.Add(-time.Hour)}
	for _, tc := range []struct {
		name     string
		view     contract.Status // its mode empty: the node is active
		health   health
		said     string
		problems []string // a part of each
		passing  bool
		serves   bool // although it is not ready
	}{
		{name: "stops", health: health{stopping: true}, said: "stopping", passing: true},
		{name: "active, without a token", view: contract.Status{Mode: "serve"}, health: health{usedUp: true}, said: "not ready: no fencing token is left, because the next epoch can't be saved: every acquire is refused", problems: []string{"no fencing token is left"}},
		{name: "standby that has used its tokens up", view: contract.Status{Mode: "redirect", Complete: true, Active: 2}, health: health{usedUp: true}, said: "ok: standby, node 2 is active"},
		{name: "active", view: contract.Status{Mode: "serve"}, said: "ok: active"},
		{name: "active, sync", view: contract.Status{Mode: "serve", Sync: true, Peers: []contract.PeerStatus{{ID: 1, Reachable: true}}, InSync: []int{1}}, said: "ok: active"},
		{name: "active, nobody in sync", view: contract.Status{Mode: "serve", Sync: true, Peers: []contract.PeerStatus{{ID: 1, Reachable: true}}}, said: "ok: active, but no standby is in sync: only this node has the recent grants", problems: []string{"no standby is in sync"}},
		{name: "active, nobody else listed", view: contract.Status{Mode: "serve", Sync: true}, said: "ok: active"},
		{name: "active, can't persist", view: contract.Status{Role: "active", Mode: "serve", CannotPersist: true}, said: "ok: active", problems: []string{"stops serving when its fencing tokens run out"}},
		{name: "active, can't store its table", view: contract.Status{Role: "active", Mode: "freeze", Sync: true, CannotPersist: true}, said: "not ready: active, not serving clients (mode freeze); this node can't write its state directory", problems: []string{"can't write its state directory: see its log"}, passing: true},
		{name: "standby, can't persist", view: contract.Status{Role: "standby", Mode: "redirect", Active: 2, Complete: true, CannotPersist: true}, said: "not ready: this node can't write its state directory, so it can't become active", problems: []string{"can't become active: see its log"}},
		{name: "serving, can't persist", view: contract.Status{Mode: "serve", CannotPersist: true}, said: "ok: active", problems: []string{"can't write its state directory"}},
		{name: "isolated since its start", view: contract.Status{Mode: "serve", Isolated: true}, said: "not ready: " + isolated, problems: []string{"has reached no peer since its start"}, serves: true},
		{name: "no majority", view: contract.Status{Role: "standby", Reason: "it reaches no majority", Mode: "refuse"}, said: "not ready: standby: it reaches no majority; clients get no-active", problems: []string{"it reaches no majority"}},
		{name: "frozen", view: contract.Status{Role: "active", Mode: "freeze"}, said: "not ready: active, not serving clients (mode freeze)", passing: true},
		{name: "frozen for long", view: contract.Status{Role: "active", Mode: "freeze", Idle: 3*idleFor + time.Second}, said: "not ready: active, not serving clients (mode freeze)", problems: []string{"freeze), for more than 3m"}},
		{name: "standby", view: contract.Status{Mode: "redirect", Complete: true, Active: 2}, said: "ok: standby, node 2 is active"},
		{name: "standby without data", view: contract.Status{Mode: "redirect", Complete: true, NoData: true, Active: 2}, said: "not ready: standby receives no data from node 2: the latest locks are lost if that node fails", problems: []string{"receives no data from node 2"}},
		{name: "active, a standby without data", view: contract.Status{Mode: "serve", Peers: []contract.PeerStatus{{ID: 1, Reachable: true}, {ID: 2, Addr: "c:1", Reachable: true, NoData: true, Problem: "the reason"}}}, said: "ok: active",
			problems: []string{"node 2 at c:1 receives no data: the reason"}},
		{name: "standby, copies", view: contract.Status{Mode: "redirect", Active: 2, Idle: idleFor - 1}, said: "not ready: standby without a complete copy of the lock table; clients are redirected to node 2", passing: true},
		{name: "standby, copies for long", view: contract.Status{Mode: "redirect", Active: 2, Idle: idleFor}, said: "not ready: standby without a complete copy of the lock table; clients are redirected to node 2", problems: []string{", for more than 1m"}},
		{name: "complete standby, can't persist", view: contract.Status{Mode: "redirect", Complete: true, Active: 2, CannotPersist: true}, said: "not ready: this node can't write its state directory, so it can't become active", problems: []string{"can't write its state directory"}},
		{name: "waits", view: contract.Status{Role: "joining", Mode: "hold", Reason: "the reason"}, said: "not ready: joining, not serving clients (mode hold)", passing: true},
		{name: "waits for long", view: contract.Status{Role: "standby", Mode: "hold", Idle: 2 * idleFor}, said: "not ready: standby, not serving clients (mode hold)", problems: []string{"hold), for more than 2m"}},
		{name: "waits, can't persist, and stops", view: contract.Status{Role: "standby", Mode: "hold", Idle: 2 * idleFor, CannotPersist: true}, health: health{stopping: true}, said: "stopping", problems: []string{"can't write its state directory"}, passing: true},
		{name: "an incompatible peer", view: contract.Status{Role: "joining", Mode: "hold", Reason: "the reason", Peers: []contract.PeerStatus{{ID: 1, Reachable: true}, {ID: 2, Incompatible: true}}},
			said: "not ready: joining, not serving clients (mode hold): the reason", problems: []string{"hold): the reason"}},
		{name: "an incompatible peer of a node that serves", view: contract.Status{Mode: "serve", Peers: []contract.PeerStatus{{ID: 2, Addr: "c:1", Incompatible: true}}}, said: "ok: active",
			problems: []string{alone, "node 2 at c:1 is incompatible", "node 2 at c:1 is unreachable"}},
		{name: "other settings", view: contract.Status{Mode: "serve", Peers: []contract.PeerStatus{{ID: 1, Reachable: true}, {ID: 2, Addr: "c:1", Reachable: true, Differs: []string{"one", "two"}}}}, said: "ok: active",
			problems: []string{"node 2 at c:1 has different settings: one", "node 2 at c:1 has different settings: two"}},
		{name: "a certificate that ends", health: health{certificates: []certs.Expiry{{Which: certs.Node, File: "/etc/node.pem", At: now.Add(time.Hour), NoClientsFrom: now.Add(time.Hour)}}}, said: "ok: active", problems: []string{"/etc/node.pem expires at"}},
		{name: "a certificate that has ended", health: health{certificates: []certs.Expiry{ended}}, said: "not ready: a certificate has expired: no client can connect", problems: []string{"/etc/node.pem expired at"}},
		{name: "an authority that has ended, of several", health: health{certificates: []certs.Expiry{{Which: certs.Authority, File: "ca", At: now.Add(-1), NoClientsFrom: now.Add(1)}}}, said: "ok: active", problems: []string{"an authority in ca"}},
		{name: "all authorities have ended", health: health{certificates: []certs.Expiry{ended, {Which: certs.Authority, File: "ca", At: now.Add(-1), NoClientsFrom: now.Add(-1)}}},
			said: "not ready: a certificate has expired: no client can connect", problems: []string{"node.pem expired", "all authorities in --tls-client-ca"}},
		{name: "an ended authority of peers", health: health{certificates: []certs.Expiry{{Which: certs.Authority, File: "ca", At: now.Add(-1)}}}, said: "ok: active", problems: []string{"an authority in ca"}},
		{name: "a reload that failed", health: health{reloads: []FailedReload{{"--secret-file", errors.New("it is empty"), now}}}, said: "ok: active",
			problems: []string{"the changed file of --secret-file is invalid since 2026-12-01T00:00:00Z, and the previous content stays in force: it is empty"}},
		{name: "wrong secrets", health: health{barred: []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}}, said: "ok: active",
			problems: []string{"wrong secrets from 192.0.2.1 (and 1 more) within a minute"}},
		{name: "peers can't connect", health: health{unreachable: "--listen is wrong"}, said: "ok: active", problems: []string{"--listen is wrong"}},
		{name: "dialed by nodes of a cluster", health: health{dialed: true}, said: "ok: active", problems: []string{"nodes of a cluster dial this node, which has no --peers"}},
		{name: "two reasons", view: contract.Status{Role: "standby", Reason: "it reaches no majority", Mode: "refuse"}, health: health{certificates: []certs.Expiry{ended}},
			said: "not ready: standby: it reaches no majority; clients get no-active; a certificate has expired: no client can connect", problems: []string{"it reaches no majority", "expired at"}},
	} {
		h := tc.health
		if tc.view.Mode == "" {
			tc.view.Mode = "serve"
		}
		h.now, h.cluster = now, tc.view
		found := h.findings()
		said, ready := h.ready(found)
		if said != tc.said || ready != strings.HasPrefix(tc.said, "ok") {
			t.Errorf("%s: ready %v, %q, want %q", tc.name, ready, said, tc.said)
		}
		if said, active := h.active(found); active != (tc.serves || ready && tc.view.Mode != "redirect") || active != strings.HasPrefix(said, "ok") {
			t.Errorf("%s: active %v, %q", tc.name, active, said)
		}
		got := problems(found)
		ok := len(got) == len(tc.problems)
		for i := range min(len(got), len(tc.problems)) {
			ok = ok && strings.Contains(got[i], tc.problems[i])
		}
		if !ok {
			t.Errorf("%s: problems %q, want %q", tc.name, got, tc.problems)
		}
		passes := slices.ContainsFunc(found, func(f finding) bool { return f.unready != "" && f.problem == "" })
		if passes != tc.passing {
			t.Errorf("%s: is unready for a reason that is not a problem: %v", tc.name, passes)
		}
		if strings.Contains(said, "/etc") {
			t.Errorf("%s: /readyz, which asks for no secret, names a file: %s", tc.name, said)
		}
	}
}

// /status, /readyz and /metrics show a certificate that expires while the node runs,
// and a failed reload until one succeeds.
func TestProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := testca.New(t, "ours")
		cert, key := ca.Issue("node", []string{"127.0.0.1"}, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(time.Minute) })
		c, err := certs.Open(certs.Files{Cert: cert, Key: key})
		if err != nil {
			t.Fatal(err)
		}
		s := newServer(t, newNode(t), "")
		s.loopback = true
		var failed []FailedReload
		s.cfg.Certificates, s.cfg.FailedReloads = c.Expiries, func() []FailedReload { return failed }
		h := s.handler()
		says := func(code int, text string, failing string, parts ...string) {
			t.Helper()
			if is, body, _ := get(h, "GET", "/readyz"); is != code || body != text+"\n" {
				t.Errorf("/readyz: %d %s", is, body)
			}
			var st struct {
				Ready    bool
				Problems []string
			}
			_, body, _ := get(h, "GET", "/status")
			if err := json.Unmarshal([]byte(body), &st); err != nil {
				t.Fatal(err)
			}
			ok := st.Ready == (code == http.StatusOK) && len(st.Problems) == len(parts)
			for i := range min(len(st.Problems), len(parts)) {
				ok = ok && strings.Contains(st.Problems[i], parts[i])
			}
			if !ok {
				t.Errorf("/status: ready %v, %q, want %q", st.Ready, st.Problems, parts)
			}
			if _, body, _ := get(h, "GET", "/metrics"); !strings.Contains(body, "\nstile_reload_failed "+failing+"\n") {
				t.Errorf("stile_reload_failed is not %s", failing)
			}
		}
		says(200, "ok: active", "0", "node.pem expires at")
		failed = []FailedReload{{"--secret-file", errors.New("gone"), time.Now()}}
		says(200, "ok: active", "1", "node.pem expires at", "--secret-file is invalid")
		failed = nil
		time.Sleep(time.Minute + time.Second)
		says(503, "not ready: a certificate has expired: no client can connect", "0", "node.pem expired")
		ca.Issue("node", []string{"127.0.0.1"}, nil) // for 900 hours
		if err := c.Reload(); err != nil {
			t.Fatal(err)
		}
		says(200, "ok: active", "0")
	})
}

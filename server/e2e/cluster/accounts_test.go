package cluster

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// accountsFile writes accounts into a new directory, with a secret file for each of these names,
// whose secret is the name and "-secret".
func accountsFile(t *testing.T, text string, secrets ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range secrets {
		ok(t, os.WriteFile(filepath.Join(dir, name), []byte(name+"-secret\n"), 0o600))
	}
	ok(t, os.WriteFile(filepath.Join(dir, "accounts.yaml"), []byte(text), 0o600))
	return filepath.Join(dir, "accounts.yaml")
}

func TestQuotasAndHistoryOutliveTheActiveNode(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			file := accountsFile(t, "billing: {secret-file: billing, keys: billing/, max-held: 2}", "billing")
			c := newCluster(t, 3, false, "--replication", mode, "--accounts-file", file)
			logs := t.TempDir()
			audit := func(id int) string { return filepath.Join(logs, fmt.Sprint(id)) }
			for id := 1; id <= 3; id++ {
				c.start(id, "--audit-log", audit(id))
			}
			c.settled(1)
			hello := func(id int) *rig.Conn {
				conn := c.dial(id)
				ask(t, conn, "H 1 nightly@host:7 billing-secret")
				return conn
			}
			conn := hello(1)
			_, early, _ := rig.Granted(ask(t, conn, "A billing/early 0 60 secret-nonce =v"))
			ask(t, conn, "R billing/early %d", early)
			_, late, _ := rig.Granted(ask(t, conn, "A billing/late 0 60"))
			ask(t, conn, "A billing/other 0 60")
			atQuota := func(id int) {
				t.Helper()
				if conn = hello(id); !strings.Contains(ask(t, conn, "A billing/third 0 60"), "over-quota") {
					t.Errorf("node %d has not counted the locks", id)
				}
			}
			c.Node(1).Kill()
			c.active(2)
			atQuota(2)
			ask(t, conn, "R billing/late %d", late)
			ask(t, conn, "A billing/late 0 60")

			var history struct {
				Grants []struct{ Key, Account, Client, Value, Ended string }
			}
			_, body := get(t, c.Node(2), "/history?prefix=billing/")
			ok(t, json.Unmarshal(body, &history))
			if got := fmt.Sprint(history.Grants); got != "[{billing/late billing nightly@host:7  released} {billing/early billing nightly@host:7 v released}]" {
				t.Errorf("the history is %s", got)
			}
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Node(2).Admin+"/break", strings.NewReader(`{"key":"theirs","token":1}`))
			req.Header.Set("Authorization", "Bearer billing-secret")
			req.Header.Set("Content-Type", "application/json")
			resp, err := http.DefaultClient.Do(req)
			ok(t, err)
			ok(t, resp.Body.Close())
			c.stop(3)
			c.stop(2)
			for id, want := range map[int][2]int{2: {3, 2}, 3: {0, 0}} { // two refusals and the release; the locks that are held
				text, _ := os.ReadFile(audit(id))
				held := strings.Count(string(text), `"event":"held"`)
				if [2]int{strings.Count(string(text), "\n") - held, held} != want || strings.Contains(string(text), "secret") {
					t.Errorf("the audit log of node %d:\n%s", id, text)
				}
			}
			if mode == "quorum" {
				ok(t, c.StartAll())
				c.settled(1)
				atQuota(1)
				_, body = get(t, c.Node(1), "/history?key=billing/early")
				if !strings.Contains(string(body), `"approximate"`) {
					t.Errorf("a grant from before the outage is not marked: %s", body)
				}
			}
		})
	}
}

// Each request goes to a standby, which passes it on.
func TestAccountsOverHTTP(t *testing.T) {
	t.Parallel()
	ca := testca.New(t, "ours")
	const owners = "certified: {certificate: job, keys: k}\nowner: {secret-file: owner, keys: k}\n"
	const others = "watcher: {secret-file: watcher, watch: k}\nstranger: {certificate: stranger, keys: other/}\n"
	file := accountsFile(t, owners+others, "owner", "watcher")
	c := newCluster(t, 3, false, "--tls-client-ca", ca.File, "--accounts-file", file)
	urls := c.startWeb(func(id int) []string { return tlsFlags(c, ca, id) }).urls
	caller := func(certificate, secret string) *web {
		settings := &tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{ca.Pair(certificate)}}
		w := &web{urls: []string{"https" + urls[1][len("http"):]}, secret: secret, client: http.Client{Transport: &http.Transport{TLSClientConfig: settings}}}
		t.Cleanup(w.client.CloseIdleConnections)
		return w
	}
	owner := caller("nobody", "owner-secret")
	for who, want := range map[[2]string]string{ // GET, POST, PUT, DELETE
		{"job", ""}: "[200 409 200 200]", {"nobody", "owner-secret"}: "[200 409 200 200]", {"nobody", "watcher-secret"}: "[200 403 403 403]",
		{"stranger", ""}: "[403 403 403 403]", {"nobody", ""}: "[401 401 401 401]", {"stranger", "as:owner"}: "[401 401 401 401]",
	} {
		token := fmt.Sprint("k?token=", owner.ask(t.Context(), 0, "POST", "k", "").Token)
		w, got := caller(who[0], who[1]), []int(nil)
		for _, r := range [][2]string{{"GET", "k"}, {"POST", "k"}, {"PUT", token + "&lease=30"}, {"DELETE", token}} {
			got = append(got, w.ask(t.Context(), 0, r[0], r[1], "").Status)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("the certificate %q with the secret %q: %v, want %s", who[0], who[1], got, want)
		}
		owner.ask(t.Context(), 0, "DELETE", token, "")
	}

	// On the wire a certificate needs no hello, and only a node may speak for others.
	nc, err := tls.Dial("tcp", c.Node(1).Listen, &tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{ca.Pair("stranger")}})
	ok(t, err)
	defer func() { _ = nc.Close() }()
	ok(t, nc.SetDeadline(time.Now().Add(rig.Patience)))
	_, err = fmt.Fprint(nc, "A other/1 0 5\nH 1 me as:owner\nA k 0 5\n")
	ok(t, err)
	in := bufio.NewScanner(nc)
	for _, want := range []string{"A other/1 ", "E H 1 unauthorized", "E A k forbidden"} {
		if in.Scan(); !strings.HasPrefix(in.Text(), want) {
			t.Errorf("received %q, want %q", in.Text(), want)
		}
	}

	// The account is removed at the active node only.
	owner.ask(t.Context(), 0, "POST", "k", "")
	waiter := make(chan webAnswer)
	go func() { waiter <- caller("job", "").ask(t.Context(), 0, "POST", "k?wait=60", "") }()
	until(t, "it waits", func() bool { return c.status(1).Waiting == 1 })
	ok(t, os.WriteFile(file, []byte(others), 0o600))
	c.Node(1).Signal(syscall.SIGHUP)
	if a := <-waiter; a.Status != 403 || a.Code != "forbidden" {
		t.Errorf("the waiter gets %+v", a)
	}
}

func TestDifferentAccountsAreReported(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "quorum"} {
		c := newCluster(t, 3, false, "--replication", mode)
		for id, limit := range []int{1, 1, 2} {
			c.start(id+1, "--accounts-file", accountsFile(t, fmt.Sprintf("a: {secret-file: a, keys: a/, max-held: %d}", limit), "a"))
		}
		c.settled(1)
		until(t, "node 1 reports node 3, and no other", func() bool {
			problems := c.status(1).Problems
			return len(problems) == 1 && strings.Contains(problems[0], "other accounts") && strings.Contains(problems[0], c.Node(3).Advertise)
		})
	}
}

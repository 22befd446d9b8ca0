package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
	process "github.com/stile-lock/stile/server/e2e/internal/holder"
)

// The key of a killed process passes on, and the death of a node frees no key (SPEC.md 4.10).
func TestKilledHolders(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			ca := testca.New(t, "ours")
			c := startOneAddress(t, ca, append([]string{"--replication=" + mode}, steady...)...)
			next := c.client(client.TLS(&tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{ca.Pair("client")}}))
			kill := func(key string, p *process.Process) {
				t.Helper()
				staysHeld(t, next, key)
				began := time.Now()
				p.Kill()
				_, err := next.Acquire(t.Context(), key, client.Wait(rig.Patience))
				ok(t, err)
				t.Logf("%s passed on after %v", key, time.Since(began))
			}
			kill("direct", c.startHolder("direct", c.Addrs()))
			kill("forwarded", c.startHolder("forwarded", c.forward[2]))

			c.startHolder("living", c.forward[3])
			c.Node(3).Kill()
			staysHeld(t, next, "living")
			c.start(3)
			c.settled(1)

			survivor := c.startHolder("failover", c.Addrs())
			for _, id := range []int{2, 3} {
				until(t, "the standby has the lock", func() bool { return strings.Contains(c.page(id, "/keys"), `"failover"`) })
			}
			c.Node(1).Kill()
			c.active(2)
			staysHeld(t, next, "living")
			kill("failover", survivor)
		})
	}
}

// startHolder returns when a process holds the key, and has a lifeline to each address.
func (c *oneAddress) startHolder(key, addrs string) *process.Process {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	cert, private := c.ca.Issue(key, nil, nil)
	p, err := process.Start(ctx, key, "STILE_ADDRS="+addrs, "STILE_TLS_CA="+c.ca.File, "STILE_TLS_CERT="+cert, "STILE_TLS_KEY="+private)
	ok(c.t, err)
	c.t.Cleanup(p.Kill)
	ok(c.t, p.Await(ctx, process.Accepted, len(strings.Split(addrs, ","))))
	return p
}

func staysHeld(t *testing.T, rival *client.Client, key string) {
	t.Helper()
	_, err := rival.Acquire(t.Context(), key, client.Wait(300*time.Millisecond))
	if err == nil {
		t.Fatalf("the living holder of %s has lost its key", key)
	}
	for _, expected := range []error{client.ErrTimeout, client.ErrNoActive, client.ErrNoConnection} {
		if errors.Is(err, expected) { // on a busy machine, so short a wait can end before the client has found a node
			return
		}
	}
	t.Fatal(err)
}

// A soft break (SPEC.md 7.6) and an untie (4.11) survive a failover, and a crash of all nodes.
func TestQuorumKeepsSoftBreakAndUntie(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	ok(t, os.WriteFile(secret, []byte("for-admins"), 0o600))
	c := startCluster(t, 3, false, append([]string{"--replication=quorum", "--admin-secret-file", secret}, steady...)...)
	conn := c.dial(1)
	expect := func(want, format string, args ...any) (token uint64) {
		t.Helper()
		answer := ask(t, conn, format, args...)
		if !strings.HasPrefix(answer, want) {
			t.Fatalf("%s: %q, want %q", fmt.Sprintf(format, args...), answer, want)
		}
		_, token, _ = rig.Granted(answer)
		return token
	}
	ties := []string{"exit-for-the-failover", "exit-for-the-restart-"}
	for _, tie := range ties {
		expect("A ", "A tied/%s -1 600 %[1]s1", tie)
		token := expect("A ", "A untied/%s -1 600 %[1]s2", tie)
		expect("U ", "U untied/%s %d", tie, token)
	}
	broken := expect("A ", "A broken -1 600")
	body := strings.NewReader(fmt.Sprintf(`{"key":"broken","token":%d}`, broken))
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Node(1).Admin+"/soft-break", body)
	ok(t, err)
	request.Header.Set("Authorization", "Bearer for-admins")
	response, err := http.DefaultClient.Do(request)
	ok(t, err)
	ok(t, response.Body.Close())
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the soft break: %s", response.Status)
	}

	check := func(id int, tie string) {
		t.Helper()
		conn = c.dial(id)
		expect("E K broken not-held", "K broken %d 600", broken)
		expect("T ", "A broken -1 1")
		expect(fmt.Sprintf("X %s direct", conn.LocalAddr()), "X %s %s 0", conn.LocalAddr(), tie)
		ok(t, conn.Close())
		conn = c.dial(id)
		expect("A ", "A tied/%s 0 1", tie) // so the node has acted on the close
		expect("T ", "A untied/%s 0.1 1", tie)
	}
	c.Node(1).Kill()
	c.active(2)
	check(2, ties[0])
	c.Node(2).Kill()
	c.Node(3).Kill()
	ok(t, c.StartAll())
	c.settled(1)
	check(1, ties[1])
	expect("R ", "R broken %d", broken)
	expect("A ", "A broken -1 1")
}

// The same two marks open from a log that an earlier build has written.
func TestUpgradeStoredMarks(t *testing.T) {
	t.Parallel()
	c := withoutPeers(t, stiled, "--replication=quorum", "--max-lease=8760h")
	copyStored(t, c.Node(1).StateDir(), "version4-marks")
	ok(t, c.StartAll())
	c.settled(1)
	lifeline := c.dial(1)
	ask(t, lifeline, "X %s exit-of-a-stored-lock 0", lifeline.LocalAddr())
	ok(t, lifeline.Close())
	conn := c.dial(1)
	for _, step := range [][2]string{
		{"A tied 0 1", "A "},
		{"A untied 0.1 1", "T "},
		{"K broken 269363937744781315 600", "E K broken not-held"},
		{"R broken 269363937744781315", "R "},
	} {
		answer := ask(t, conn, "%s", step[0])
		if !strings.HasPrefix(answer, step[1]) {
			t.Errorf("%s: %q, want %q", step[0], answer, step[1])
		}
	}
}

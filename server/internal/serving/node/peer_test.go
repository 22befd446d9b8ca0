package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// Clients and peers use the same port. A client whose first line begins like a peer's is answered
// like any other (SPEC.md 5.2).
func TestFirstLineOfPeers(t *testing.T) {
	greeting := fmt.Sprintf("N 1 0 1 1f 2e %032x\n", 7)
	for first, want := range map[string]string{
		greeting:                     "", // a peer
		"N door 1\n":                 "E N door unknown-op\n",
		"N 1\n":                      "E N 1 unknown-op\n",
		"N 1 0 1 1f 2e\n":            "E N 1 unknown-op\n",
		"N\n":                        "E N ? bad-key\n",
		"N  door\n":                  "E N ? bad-key\n",
		"NO\n":                       "E ? ? bad-request\n",
		strings.Repeat("N 1 ", 1000): "E ? ? bad-request a line has at most 1024 bytes\n",
	} {
		for _, pieces := range []int{1, 2, len(first)} {
			synctest.Test(t, func(t *testing.T) {
				var already string
				n := aloneNode(t, Config{Cluster: &Cluster{
					IsPeer: transport.IsFirstLine,
					Peer: func(nc net.Conn, b []byte) {
						already = string(b)
						nc.Close()
					},
					Clock: func() time.Duration { return 0 }, PauseLimit: time.Hour, Kick: func() {},
				}})
				c := talkTo(t, n)
				go func() {
					for i := range pieces {
						c.nc.Write([]byte(first[i*len(first)/pieces : (i+1)*len(first)/pieces]))
					}
				}()
				got, err := c.in.ReadString('\n')
				if got != want || (err == nil) != (want != "") {
					t.Errorf("%.20q in %d pieces: received %q, %v, want %q", first, pieces, got, err, want)
				}
				if want == "" && already != first {
					t.Errorf("the peer's connection begins with %q", already)
				}
			})
		}
	}
}

// A node without a cluster that another node dials is missing from that cluster. It logs an error
// and says so for a minute after the last dial.
func TestPeersDialNodeWithoutCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		n := aloneNode(t, Config{Log: slog.New(slog.NewTextHandler(&out, nil)), Config: with(func(c *config.Config) { c.Secrets = secrets.NewSet([]byte("s3cret")) })})
		say := func(line, want string) {
			t.Helper()
			c := talkTo(t, n)
			c.nc.Write([]byte(line))
			if got, err := c.in.ReadString('\n'); got != want {
				t.Errorf("%q: received %q, %v, want %q", line, got, err, want)
			}
		}
		say("N door 1\n", "E N door unknown-op\n") // a client
		if n.DialedByPeers() || out.Len() > 0 {
			t.Errorf("a client counts as a node:\n%s", &out)
		}
		for range 3 {
			say(fmt.Sprintf("N 1 0 1 1f 2e %032x\n", 7), "E N 1 unknown-op\n")
		}
		if log := out.String(); !n.DialedByPeers() || strings.Count(log, "level=ERROR") != 1 || !strings.Contains(log, "which has no --peers") {
			t.Errorf("dialed by peers: %v, logged:\n%s", n.DialedByPeers(), log)
		}
		time.Sleep(time.Minute)
		if n.DialedByPeers() {
			t.Error("the problem does not end with the dials")
		}
	})
}

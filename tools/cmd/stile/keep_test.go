//go:build unix

package main

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/relay"
)

func acquired(t *testing.T, env []string, args ...string) (token string) {
	t.Helper()
	r := run(t, env, append([]string{"acquire"}, args...)...)
	r.want(t, 0)
	return strings.TrimSpace(r.stdout)
}

func keepsQuietly(t *testing.T, env []string, args ...string) {
	t.Helper()
	r := run(t, env, append([]string{"keep"}, args...)...)
	r.want(t, 0)
	if r.stdout+r.stderr != "" {
		t.Errorf("keep %v has said: %s%s", args, r.stdout, r.stderr)
	}
}

func TestKeepNeedsItsLease(t *testing.T) {
	t.Parallel()
	env := startNode(t).env()
	token := acquired(t, env, "long", "--lease", "10m")
	run(t, env, "keep", "long", "--token", token).want(t, 125, "--lease")
	var holder struct {
		Lease float64 `json:"lease_s"`
	}
	run(t, env, "holder", "long", "--json").json(t, &holder)
	if holder.Lease < 300 {
		t.Errorf("the lease has %v s left, want most of its ten minutes", holder.Lease)
	}
	keepsQuietly(t, env, "long", "-l", "30s", "--token", token)
}

// withoutValues returns the address of a relay that takes the profile value out of the node's hello (SPEC.md 10.1).
func withoutValues(t *testing.T, node string) string {
	t.Helper()
	r, err := relay.Start(relay.Config{Targets: []string{node}, Carry: func(client, server *net.TCPConn) error {
		go func() {
			_, _ = io.Copy(server, client) // Either end may close first.
			_ = server.CloseWrite()
		}()
		for answers := bufio.NewScanner(server); answers.Scan(); {
			_, err := io.WriteString(client, strings.Replace(answers.Text(), ",value", "", 1)+"\n")
			if err != nil {
				return err
			}
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r.Addr
}

func TestKeepWorksWhereItMayNotAskForTheHolder(t *testing.T) {
	t.Parallel()
	t.Run("at a limit of connections", func(t *testing.T) {
		env := startNode(t, "--max-connections", "2").env()
		// The job's own stile has both connections.
		run(t, env, "lock", "k", "--", stile, "keep", "k", "--lease", "30s", "--json").want(t, 0, "lease_s")
	})
	t.Run("on a server without values", func(t *testing.T) {
		env := []string{"STILE_ADDRS=" + withoutValues(t, startNode(t).addr)}
		keepsQuietly(t, env, "k", "--lease", "10m", "--token", acquired(t, env, "k", "--lease", "10m"))
	})
}

//go:build unix

package main

import (
	"strings"
	"testing"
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

func TestKeepWarnsIfItsDefaultShortensTheLease(t *testing.T) {
	t.Parallel()
	env := startNode(t).env()
	token := acquired(t, env, "long", "--lease", "10m")
	run(t, env, "keep", "long", "--token", token).want(t, 0, "default of 30s", "--lease")
	var holder struct {
		Lease float64 `json:"lease_s"`
	}
	run(t, env, "holder", "long", "--json").json(t, &holder)
	if holder.Lease > 30 {
		t.Errorf("the lease has %v s left, want the default", holder.Lease)
	}
	keepsQuietly(t, env, "long", "--token", token)

	keepsQuietly(t, env, "chosen", "-l", "30s", "--token", acquired(t, env, "chosen", "--lease", "10m"))
	acquired(t, env, "shared", "--shared", "--lease", "10m")
	keepsQuietly(t, env, "shared", "--token", acquired(t, env, "shared", "--shared"))
}

func TestKeepWorksWhereItMayNotAskForTheHolder(t *testing.T) {
	t.Parallel()
	t.Run("at a limit of connections", func(t *testing.T) {
		env := startNode(t, "--max-connections", "2").env()
		// The job's own stile has both connections.
		run(t, env, "lock", "k", "--", stile, "keep", "k", "--json").want(t, 0, "lease_s")
	})
	t.Run("on a node without values", func(t *testing.T) {
		env := nodesOf(t, programsOf(t, "37bce33")+"/stiled", 1)
		keepsQuietly(t, env, "k", "--token", acquired(t, env, "k", "--lease", "10m"))
	})
}

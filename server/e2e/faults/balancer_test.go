//go:build linux

package faults

import (
	"bytes"
	"os/exec"
	"testing"

	"github.com/stile-lock/stile/conformance/relay"
)

func forwardAddr(id int) string { return nodeIP(id) + ":5628" }

// hasFeature reports whether the program's help names a flag or a route, which the releases may lack.
func hasFeature(t *testing.T, stiled, name string) bool {
	t.Helper()
	help, err := exec.Command(stiled, "--help").Output()
	ok(t, err)
	return bytes.Contains(help, []byte(name))
}

// startBalancer returns one address for the --listen-forward of all nodes. Each connection goes to the next node
// that accepts it.
func startBalancer(t *testing.T, nodes int) string {
	t.Helper()
	var targets []string
	for i := range nodes {
		targets = append(targets, forwardAddr(1+i))
	}
	balancer, err := relay.Start(relay.Config{Targets: targets})
	ok(t, err)
	t.Cleanup(balancer.Close)
	return balancer.Addr
}

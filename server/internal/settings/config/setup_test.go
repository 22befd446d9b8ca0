package config

import (
	"strings"
	"testing"
)

func TestWarningsOfASetup(t *testing.T) {
	clean(t)
	know(t, nodes)
	was := isInMemory
	t.Cleanup(func() { isInMemory = was })
	isInMemory = func(path string) bool { return path == "/memory/wal" }
	const (
		twoNodes = "two nodes in quorum mode have no failover"
		onePeer  = "is a cluster of its own"
		inMemory = "is in memory (tmpfs)"
		exposed  = "--insecure --listen=:5625 --advertise=node1:5625 "
	)
	for args, want := range map[string]string{
		"--replication=quorum --peers=127.0.0.1:5625,127.0.0.1:5635":              twoNodes,
		exposed + "--replication=quorum --peers=node1:5625,node2:5625":            twoNodes,
		exposed + "--replication=sync --peers=node1:5625,node2:5625":              "",
		exposed + "--replication=quorum --peers=node1:5625,node2:5625,node3:5625": "",

		exposed + "--peers=node1:5625":                                     onePeer,
		exposed + "--peers=node1:5625 --replication=quorum":                onePeer,
		"--peers=127.0.0.1:5625 --insecure --listen-forward=:5628":         onePeer,
		"--peers=127.0.0.1:5625 --listen-forward=127.0.0.1:5628":           "",
		exposed + "--replication=quorum":                                   "",
		exposed + "--replication=quorum --state-dir=/memory":               inMemory,
		"--replication=quorum --state-dir=/memory":                         "",
		exposed + "--state-dir=/memory":                                    "",
		"--replication=quorum --state-dir=/memory --insecure --http=:5627": inMemory,
	} {
		for _, command := range []string{"", " --check"} {
			warnings := strings.Join(parse(t, strings.Fields(stateDir+" "+args+command)...).Warnings, "\n")
			for _, warning := range []string{twoNodes, onePeer, inMemory} {
				if strings.Contains(warnings, warning) != (warning == want) {
					t.Errorf("%s%s: want only %q, got\n%s", args, command, want, warnings)
				}
			}
		}
	}
}

// With the advice to give --advertise, each replica would start as a cluster of its own.
func TestOnlyTheNameOfAService(t *testing.T) {
	clean(t)
	know(t, nodes)
	for _, args := range []string{"--listen=:5625", "--listen=10.0.0.1:5625", "--listen=10.0.0.2:5625", "--listen=:5625 --advertise=node2:5625"} {
		_, err := Parse(strings.Fields("--insecure --peers=node1:5625 "+args), nil)
		if err == nil || !strings.Contains(err.Error(), onePeerCure) || strings.Contains(err.Error(), "give --advertise") {
			t.Errorf("%s: %v", args, err)
		}
	}
}

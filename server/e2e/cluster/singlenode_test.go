package cluster

import (
	"crypto/tls"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

const (
	stopWarning    = "stopping while locks are held"
	singleNodeCure = "to keep locks across a restart, remove --replication async"
	clusterCure    = "restart one node at a time"
)

// A node that ran with the defaults changes to the file of docs/production.md, without the settings of a cluster. A lock
// and its token survive that change, a stop and a crash. The rig's flags override the file's addresses and its state directory.
func TestPermanentInstallation(t *testing.T) {
	t.Parallel()
	_, settings := documentedBlock(t, "production.md", "A complete configuration file")
	settings = regexp.MustCompile(`(?m)^(peers|replication|tls-ca|cluster-secret-file):.*\n`).ReplaceAllString(settings, "")
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("n1", []string{"lock1.example"}, nil)
	file := fileWith(t, strings.NewReplacer(
		"/etc/stile/secrets/n1.pem", cert, "/etc/stile/secrets/n1.key", key,
		"/etc/stile/secrets/clients", fileWith(t, "the-secret-of-the-clients"),
		"/etc/stile/secrets/admin", fileWith(t, "the-secret-of-the-operators"),
		"/etc/stile/secrets/read", fileWith(t, "the-secret-of-prometheus"),
	).Replace(settings))
	checkSettings(t, file)

	defaults := withoutPeers(t, stiled)
	defaults.start(1)
	_, token, _ := rig.Granted(answers(t, defaults.dial(1), "A door 0 3600", "A door "))
	defaults.stop(1)

	c := withoutPeers(t, stiled, "--config", file, "--state-dir", defaults.Node(1).StateDir())
	start := func() *rig.Conn {
		c.start(1)
		c.active(1)
		conn := rig.NewConn(tls.Client(c.dial(1).Conn, &tls.Config{RootCAs: ca.Pool, ServerName: "lock1.example"}))
		answers(t, conn, "H 1 test the-secret-of-the-clients", "H ")
		return conn
	}
	answers(t, start(), "A door -1 3600", "T door")
	for _, end := range []func(){func() { c.stop(1) }, c.Node(1).Kill} {
		end()
		conn := start()
		answers(t, conn, "A door -1 3600", "T door")
		answers(t, conn, fmt.Sprintf("K door %d 3600", token), fmt.Sprintf("K door %d ", token))
	}
}

func TestSingleNodeWarnsOfLocksThatItsStopFrees(t *testing.T) {
	t.Parallel()
	for _, try := range []struct {
		mode  string
		peers bool // a list with only this node
		held  int
		warns bool
	}{
		{mode: "async", held: 3, warns: true},
		{mode: "async", peers: true, held: 3, warns: true},
		{mode: "async", held: 0},
		{mode: "async", peers: true, held: 0},
		{mode: "sync", held: 3},
		{mode: "quorum", held: 3},
	} {
		t.Run(fmt.Sprintf("%+v", try), func(t *testing.T) {
			t.Parallel()
			flags := []string{"--replication=" + try.mode, "--log-format=json"}
			c := withoutPeers(t, stiled, flags...)
			if try.peers {
				c = newCluster(t, 1, false, flags...)
			}
			c.start(1)
			c.active(1)
			c.hold(1, try.held, time.Hour)
			c.stop(1)
			warning := fmt.Sprintf(`"level":"WARN","msg":%q,"held":%d`, stopWarning, try.held)
			logs := c.Logs()
			if strings.Contains(logs, warning) != try.warns || strings.Contains(logs, singleNodeCure) != try.warns {
				t.Errorf("want the warning: %t\n%s", try.warns, logs)
			}
		})
	}
}

// Neither a standby nor a node that hands off its role loses a lock.
func TestOnlyTheLastNodeWarnsOfItsLocks(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, false, append([]string{"--replication=async"}, steady...)...)
	c.hold(1, 3, time.Hour)
	c.stop(3)
	c.stop(1)
	c.active(2)
	if strings.Contains(c.Logs(), stopWarning) {
		t.Errorf("a node has warned, although node 2 has the locks:\n%s", c.Logs())
	}
	c.stop(2)
	logs := c.Logs()
	advisesOnCluster := strings.Contains(logs, clusterCure) && !strings.Contains(logs, singleNodeCure)
	if !strings.Contains(logs, stopWarning) || !advisesOnCluster {
		t.Errorf("the last node lacks the warning for a cluster:\n%s", logs)
	}
}

package workload

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/valkey-io/valkey-go"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/bench/internal/speed"
)

// sentinel is Valkey as node 1 and two replicas, all on disk, and three sentinels. These wait 1 s for the master,
// as long as Stile and etcd wait by default; their own default is 30 s.
func (r *round) sentinel() server {
	config := func(n *rig.Node) string { return filepath.Join(n.StateDir(), "valkey.conf") }
	return server{
		program: r.Valkey, nodes: 6, foreign: true, ready: sentinelsAreReady,
		prepare: func(_ string, c *rig.Cluster) error {
			for _, n := range c.Nodes() {
				if err := os.Mkdir(n.StateDir(), 0o700); err != nil {
					return err
				}
				if err := os.WriteFile(config(n), []byte(sentinelConfig(c, n)), 0o600); err != nil {
					return err
				}
			}
			return nil
		},
		args: func(_ *rig.Cluster, n *rig.Node) []string {
			if n.ID <= 3 {
				return []string{config(n)}
			}
			return []string{config(n), "--sentinel"}
		},
	}
}

func sentinelConfig(c *rig.Cluster, n *rig.Node) string {
	at := func(id int) string { return strings.Replace(c.Node(id).Listen, ":", " ", 1) }
	host, port, _ := net.SplitHostPort(n.Listen)
	text := fmt.Sprintf("bind %s\nport %s\ndir %q\n", host, port, n.StateDir())
	if n.ID > 3 {
		return text + fmt.Sprintf(`sentinel announce-ip %[1]s
sentinel monitor %[2]s %[3]s 2
sentinel down-after-milliseconds %[2]s 1000
sentinel failover-timeout %[2]s 2000
sentinel known-replica %[2]s %[4]s
sentinel known-replica %[2]s %[5]s
`, host, speed.SentinelMaster, at(1), at(2), at(3))
	}
	text += fmt.Sprintf("save \"\"\nappendonly yes\nappendfsync always\nrepl-diskless-sync-delay 0\nreplica-announce-ip %s\n", host)
	if n.ID > 1 {
		text += "replicaof " + at(1) + "\n"
	}
	return text
}

func sentinels(c *rig.Cluster) []*rig.Node { return c.Nodes()[3:] }

// sentinelsAreReady reports whether each sentinel knows the other two, and that both replicas follow the master.
func sentinelsAreReady(ctx context.Context, c *rig.Cluster) bool {
	for _, n := range sentinels(c) {
		if !sentinelIsReady(ctx, n.Listen) {
			return false
		}
	}
	return true
}

func sentinelIsReady(ctx context.Context, addr string) bool {
	s, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{addr}, ForceSingleClient: true, DisableCache: true})
	if err != nil {
		return false
	}
	defer s.Close()
	others, err := s.Do(ctx, s.B().SentinelSentinels().Master(speed.SentinelMaster).Build()).ToArray()
	if err != nil || len(others) != 2 {
		return false
	}
	replicas, err := s.Do(ctx, s.B().SentinelReplicas().Master(speed.SentinelMaster).Build()).ToArray()
	if err != nil || len(replicas) != 2 {
		return false
	}
	for _, replica := range replicas {
		fields, err := replica.AsStrMap()
		if err != nil || fields["master-link-status"] != "ok" {
			return false
		}
	}
	return true
}

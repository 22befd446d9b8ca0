package workload

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/bench/internal/speed"
)

// sentinel is Redis as node 1, two replicas, and three sentinels. These wait 1 s for the master,
// as long as Stile and etcd wait by default; their own default is 30 s.
func (r *round) sentinel() server {
	config := func(n *rig.Node) string { return filepath.Join(n.StateDir(), "redis.conf") }
	return server{
		program: r.Redis, nodes: 6, foreign: true, ready: sentinelsAreReady,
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
	text += fmt.Sprintf("save \"\"\nrepl-diskless-sync-delay 0\nreplica-announce-ip %s\n", host)
	if n.ID > 1 {
		text += "replicaof " + at(1) + "\n"
	}
	return text
}

func sentinels(c *rig.Cluster) []*rig.Node { return c.Nodes()[3:] }

// sentinelsAreReady reports whether each sentinel knows the other two, and that both replicas follow the master.
func sentinelsAreReady(ctx context.Context, c *rig.Cluster) bool {
	for _, n := range sentinels(c) {
		s := redis.NewSentinelClient(&redis.Options{Addr: n.Listen})
		others, replicas := s.Sentinels(ctx, speed.SentinelMaster).Val(), s.Replicas(ctx, speed.SentinelMaster).Val()
		if s.Close() != nil || len(others) != 2 || len(replicas) != 2 {
			return false
		}
		if replicas[0]["master-link-status"] != "ok" || replicas[1]["master-link-status"] != "ok" {
			return false
		}
	}
	return true
}

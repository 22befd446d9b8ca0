package workload

import (
	"context"
	"net"
	"os"

	"github.com/valkey-io/valkey-go"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// onDisk is Redis or Valkey that flushes each change before it answers. The nodes after the first are its replicas.
func onDisk(program string, nodes int) server {
	return server{
		program: program, nodes: nodes, foreign: true,
		prepare: makeStateDirs, args: appendFsyncAlways, ready: replicasFollow,
	}
}

func makeStateDirs(_ string, c *rig.Cluster) error {
	for _, n := range c.Nodes() {
		err := os.Mkdir(n.StateDir(), 0o700)
		if err != nil {
			return err
		}
	}
	return nil
}

func appendFsyncAlways(c *rig.Cluster, n *rig.Node) []string {
	host, port, _ := net.SplitHostPort(n.Listen)
	args := []string{
		"--bind", host, "--port", port, "--dir", n.StateDir(), "--save", "",
		"--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0",
	}
	if n.ID == 1 {
		return args
	}
	host, port, _ = net.SplitHostPort(c.Node(1).Listen)
	return append(args, "--replicaof", host, port)
}

// replicasFollow reports whether all replicas acknowledge a write.
func replicasFollow(ctx context.Context, c *rig.Cluster) bool {
	first, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{c.Node(1).Listen}, ForceSingleClient: true, DisableCache: true})
	if err != nil {
		return false
	}
	defer first.Close()
	replicas := int64(len(c.Nodes()) - 1)
	answers := first.DoMulti(ctx,
		first.B().Set().Key("ready").Value("").Build(),
		first.B().Wait().Numreplicas(replicas).Timeout(100).Build())
	acknowledged, err := answers[1].AsInt64()
	return err == nil && acknowledged == replicas
}

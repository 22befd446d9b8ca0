package workload

import (
	"context"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/internal/load"
)

// etcd uses each node's admin address for the traffic between members.
func (r *round) etcd(members int) server {
	return server{program: r.Etcd, nodes: members, foreign: true, active: leaderOfEtcd, args: func(c *rig.Cluster, n *rig.Node) []string {
		var peers []string
		for _, peer := range c.Nodes() {
			peers = append(peers, fmt.Sprintf("%d=http://%s", peer.ID, peer.Admin))
		}
		return []string{
			"--name", fmt.Sprint(n.ID), "--data-dir", n.StateDir(), "--initial-cluster", strings.Join(peers, ","),
			"--listen-client-urls", "http://" + n.Listen, "--advertise-client-urls", "http://" + n.Listen,
			"--listen-peer-urls", "http://" + n.Admin, "--initial-advertise-peer-urls", "http://" + n.Admin,
		}
	}}
}

func leaderOfEtcd(ctx context.Context, c *rig.Cluster) *rig.Node {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(c.Addrs(), ","), Context: ctx, Logger: zap.NewNop()})
	if err != nil {
		return nil
	}
	defer client.Close()
	for _, n := range c.Nodes() {
		if status, err := client.Status(ctx, n.Listen); err == nil && status.Leader == status.Header.MemberId {
			return n
		}
	}
	return nil
}

// etcdDriver drives etcd's Mutex with one client, and a session for each slot.
type etcdDriver struct {
	members  []string
	client   *clientv3.Client
	sessions []*concurrency.Session
}

func throughEtcd(t *trial) load.Driver {
	return &etcdDriver{members: strings.Split(t.cluster.Addrs(), ",")}
}

func (d *etcdDriver) Run(ctx context.Context, p load.Plan) (_ *load.Result, err error) {
	// The client would wait for a server without limit.
	ctx, cancel := context.WithTimeout(ctx, p.Warmup+p.Duration+time.Minute)
	defer cancel()
	if d.client, err = clientv3.New(clientv3.Config{Endpoints: d.members, Context: ctx, Logger: zap.NewNop()}); err != nil {
		return nil, err
	}
	defer d.client.Close()
	d.sessions = make([]*concurrency.Session, p.Slots())
	for i := range d.sessions {
		if d.sessions[i], err = concurrency.NewSession(d.client); err != nil {
			return nil, fmt.Errorf("opening a session: %w", err)
		}
	}
	return load.Library{Acquire: d.acquire}.Run(ctx, p)
}

func (d *etcdDriver) acquire(ctx context.Context, slot int, key string, _ time.Duration) (load.Lock, error) {
	m := concurrency.NewMutex(d.sessions[slot], key)
	err := m.Lock(ctx)
	if _, limited := ctx.Deadline(); err == nil || !limited {
		return etcdLock{m}, err
	}
	// A cancelled request may still join the queue, and would block it until its session ends.
	if err := d.sessions[slot].Close(); err != nil {
		return nil, err
	}
	if d.sessions[slot], err = concurrency.NewSession(d.client); err != nil {
		return nil, err
	}
	return nil, context.DeadlineExceeded
}

type etcdLock struct{ *concurrency.Mutex }

func (l etcdLock) Token() uint64                     { return uint64(l.Header().Revision) }
func (l etcdLock) Release(ctx context.Context) error { return l.Unlock(ctx) }

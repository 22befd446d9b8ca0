package node

import (
	"context"
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/cluster"
)

// HandOff passes the active role to the node with the id, or to the next one for cluster.AnyNode. It returns
// when this node follows that one.
func (rt *Runtime) HandOff(ctx context.Context, to int) (active uint8, err error) {
	err = ErrStopped
	rt.call(func() { active, err = rt.member.HandOff(rt.cfg.Clock(), to) })
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.RequestLasts+time.Second)
	defer cancel()
	for {
		if s := rt.Status(); s.Active == int(active) && (s.Mode == cluster.Redirect.String() || s.Mode == cluster.Serve.String()) {
			return active, nil
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return 0, fmt.Errorf("node %d did not take the role in time: see the logs of both nodes", active)
		}
	}
}

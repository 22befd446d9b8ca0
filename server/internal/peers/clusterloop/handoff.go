package clusterloop

import (
	"context"
	"fmt"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// HandOff passes the active role to the node with the id, or to the next one for contract.AnyNode. It returns
// when this node follows that one.
func (l *Loop) HandOff(ctx context.Context, to int) (active uint8, err error) {
	err = ErrStopped
	l.call(func() { active, err = l.member.HandOff(l.cfg.Clock(), to) })
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, contract.RequestLasts+time.Second)
	defer cancel()
	for !l.sendsClientsTo(active) {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return 0, fmt.Errorf("node %d did not take the role in time: see the logs of both nodes", active)
		}
	}
	return active, nil
}

// sendsClientsTo reports whether the clients of this node reach the node with the id, which may be this one.
func (l *Loop) sendsClientsTo(id uint8) bool {
	s := l.Status()
	settled := s.Mode == contract.Redirect.String() || s.Mode == contract.Serve.String()
	return settled && s.Active == int(id)
}

package cluster_test

import (
	"errors"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// Other modules reach package contract only through these names. .ci/api checks what is behind them.
var _ func(contract.Time, contract.Status, contract.PeerStatus, contract.Table, contract.Peer, contract.List) = func(cluster.Time, cluster.Status, cluster.PeerStatus, cluster.Table, cluster.Peer, cluster.List) {
}

func TestSharedNames(t *testing.T) {
	for i, role := range []cluster.Role{cluster.Joining, cluster.Standby, cluster.Candidate, cluster.Active} {
		if role != contract.Role(i) {
			t.Errorf("role %d is %v", i, role)
		}
	}
	for i, mode := range []cluster.Mode{cluster.Hold, cluster.Freeze, cluster.Serve, cluster.Redirect, cluster.Refuse, cluster.Ending} {
		if mode != contract.Mode(i) {
			t.Errorf("mode %d is %v", i, mode)
		}
	}
	list, err := cluster.Parse("A:1")
	if err = errors.Join(err, cluster.Compatible(list, list)); err != nil || cluster.Canonical(list[0].Addr) != "a:1" {
		t.Errorf("got %v, error %v", list, err)
	}
}

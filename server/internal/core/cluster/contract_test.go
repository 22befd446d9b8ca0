package cluster_test

import (
	"errors"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// Other modules reach package contract only through these names. .ci/api checks what is behind them.
var _ func(contract.Time, contract.Status, contract.PeerStatus, contract.Table, contract.Peer, contract.List) = func(contract.Time, contract.Status, contract.PeerStatus, contract.Table, contract.Peer, contract.List) {
}

func TestSharedNames(t *testing.T) {
	for i, role := range []contract.Role{contract.Joining, contract.Standby, contract.Candidate, contract.Active} {
		if role != contract.Role(i) {
			t.Errorf("role %d is %v", i, role)
		}
	}
	for i, mode := range []contract.Mode{contract.Hold, contract.Freeze, contract.Serve, contract.Redirect, contract.Refuse, contract.Ending} {
		if mode != contract.Mode(i) {
			t.Errorf("mode %d is %v", i, mode)
		}
	}
	list, err := contract.Parse("A:1")
	if err = errors.Join(err, contract.Compatible(list, list)); err != nil || contract.Canonical(list[0].Addr) != "a:1" {
		t.Errorf("got %v, error %v", list, err)
	}
}

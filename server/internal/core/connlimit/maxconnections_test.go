package connlimit

import (
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/accounts"
)

func TestEachLimitRestrictsAndIsNamed(t *testing.T) {
	w := newWorld(t)
	w.open(1, w.busy)
	w.open(1, w.busy)
	if got := w.open(2, w.busy).Reject(); !strings.HasPrefix(got, "account busy has max-connections (2)") {
		t.Errorf("over the account's limit: %q", got)
	}
	w.open(1, w.calm)
	if got := w.open(1, w.calm).Reject(); got != TooManyOfAddress {
		t.Errorf("over the address's limit: %q", got)
	}
	if got := w.open(2, w.calm).Reject(); got != "" || !w.limits.Full() {
		t.Errorf("within all limits: %q, with %d places", got, w.limits.Places())
	}
	if got := w.open(3, w.calm).Reject(); got != TooMany {
		t.Errorf("over the node's limit: %q", got)
	}
	if node, account := w.limits.Rejected(), w.busy.OverQuota.Load(); node != 2 || account != 1 {
		t.Errorf("%d rejections count for the node, and %d for the account", node, account)
	}
}

func TestAnotherHelloNeedsNoSecondPlace(t *testing.T) {
	w := newWorld(t)
	w.open(1, w.busy)
	c := w.open(1, w.busy)
	w.fill()
	c.SetAccount(w.now, w.busy)
	w.want("the same account", c, Placed, 0)
	c.SetAccount(w.now, w.calm)
	w.want("another account", c, Placed, 0)
}

// A reload may remove the account between the check of a hello's secret and this call.
func TestARemovedAccountHasNoLimit(t *testing.T) {
	w := newWorld(t)
	w.want("a removed account", w.open(1, accounts.NewRegistry().Named("removed")), Placed, 0)
}

func TestAProxyNamesAnAddressOverItsLimit(t *testing.T) {
	w := newWorld(t)
	for i, state := range []State{Placed, Placed, Placed, Restricted} {
		c := w.open(0, nil)
		c.SetAddress(w.now, host(1))
		if c.State() != state {
			t.Errorf("connection %d is in state %d", i, c.State())
		}
	}
}

func TestConnectionsPerAddress(t *testing.T) {
	l := New(0, 2)
	a, b, here := host(1), host(2), host(0)
	for i, want := range []bool{true, true, false, false} {
		if l.EnterAddress(a) != want {
			t.Errorf("connection %d of an address: want %t", i, want)
		}
	}
	if !l.EnterAddress(b) {
		t.Error("another address is refused")
	}
	unlimited := New(0, 0)
	for range 10_000 {
		if !l.EnterAddress(here) || !unlimited.EnterAddress(a) {
			t.Fatal("an address without a limit is refused")
		}
	}
	l.LeaveAddress(a)
	if first, second := l.EnterAddress(a), l.EnterAddress(a); !first || second {
		t.Error("after one has left, not one can enter")
	}
	l.LeaveAddress(a)
	l.LeaveAddress(a)
	l.LeaveAddress(b)
	l.LeaveAddress(here)
	if len(l.addresses.open) > 0 {
		t.Errorf("left behind: %v", l.addresses.open)
	}
}

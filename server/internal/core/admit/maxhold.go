package admit

import (
	"cmp"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// An account's max-lease limits each lease, and its max-hold limits how long a lock is held with all its renewals
// (SPEC.md 10.5). A new grant gets a lease within both. For a renewal the lock table applies them, as only the table
// knows when the grant was made, and how much of its lease is left (7.1).

// leaseOf returns the lease of an acquire, cut to the maximum of its account.
func (n *Node) leaseOf(r *Request, rules *accounts.Rules) time.Duration {
	if rules == nil {
		return r.Lease
	}
	most := rules.MaxLease
	if rules.MaxHold > 0 && !locktable.ChecksMaximum(r.Key, r.Share) { // max-hold does not limit a record
		most = min(cmp.Or(most, rules.MaxHold), rules.MaxHold)
	}
	if most == 0 {
		return r.Lease
	}
	return min(cmp.Or(r.Lease, n.DefaultLease), most.Truncate(time.Millisecond))
}

// keeperOf returns who renews a lease by this request, with the limits of its account.
func (s *Shard) keeperOf(r *Request, rules *accounts.Rules) locktable.Keeper {
	k := locktable.Keeper{Session: r.Session, Owner: r.Owner}
	if rules != nil {
		k.MaxLease, k.MaxHold = rules.MaxLease.Truncate(time.Millisecond), rules.MaxHold
	}
	return k
}

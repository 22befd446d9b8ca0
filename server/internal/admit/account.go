package admit

import (
	"bytes"
	"cmp"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/locktable"
)

// rules returns the rules of the request's account, nil if it has none or that was removed. They are read
// once for each request, while the caller holds the shard: so RulesChanged finds whatever earlier rules
// have let in.
func (r *Request) rules() *accounts.Rules {
	if r.Account == nil {
		return nil
	}
	return r.Account.Rules()
}

func (r *Request) atMaxHeld(rules *accounts.Rules) bool {
	return rules != nil && rules.MaxHeld > 0 && r.Account.Held.Load() >= rules.MaxHeld
}

func (r *Request) atMaxWaiting(rules *accounts.Rules) bool {
	return rules != nil && rules.MaxWaiting > 0 && r.Account.Waiting.Load() >= rules.MaxWaiting
}

// farOverMaxWaiting reports whether the account has so many more acquires without an answer than may wait.
func (r *Request) farOverMaxWaiting(by int) bool {
	rules := r.rules()
	return rules != nil && rules.MaxWaiting > 0 && r.Account.Waiting.Load()+r.Account.Deferred.Load() > rules.MaxWaiting+int64(by)
}

// leaseOf returns the lease of an acquire, cut to the maximum of its account (SPEC.md 10.5).
func (n *Node) leaseOf(r *Request, rules *accounts.Rules) time.Duration {
	if rules == nil {
		return r.Lease
	}
	most := rules.MaxLease
	if rules.MaxHold > 0 && !r.checksMaximum() {
		most = min(cmp.Or(most, rules.MaxHold), rules.MaxHold)
	}
	if most == 0 {
		return r.Lease
	}
	return min(cmp.Or(r.Lease, n.DefaultLease), most.Truncate(time.Millisecond))
}

// checksMaximum reports whether `once` asks how long its record may last (SPEC.md 13.23).
func (r *Request) checksMaximum() bool {
	return r.Share == protocol.AnyShare && bytes.HasSuffix(r.Key, []byte("#max"))
}

// InTheWay is that of the lock table, as far as this node knows the holder and the account, which may be nil, may see it.
func (s *Shard) InTheWay(a *accounts.Account, key []byte) (token uint64, h protocol.Holding) {
	if s.Mode != contract.Serve || a != nil && !a.Rules().Allows(key, true) {
		return 0, h
	}
	return s.Table.InTheWay(key)
}

// OwnerOf returns the owner in a change of another node, with the number that its account has on this one.
func (n *Node) OwnerOf(label []byte) *locktable.Owner {
	account, client := locktable.ParseOwner(label)
	if account == "" {
		return locktable.NewOwner("", 0, client)
	}
	return locktable.NewOwner(account, n.Accounts.Named(account).Number, client)
}

// RulesChanged ends the waits that the rules of the accounts no longer allow. During a handoff the table
// must not change, so in the mode Freeze that is left to SetMode.
func (s *Shard) RulesChanged(now locktable.Time) {
	s.rulesDue = true
	if s.Mode != contract.Freeze {
		s.endForbidden(now)
	}
}

func (s *Shard) endForbidden(now locktable.Time) {
	s.rulesDue = false
	s.Table.EndForbidden(now, func(o *locktable.Owner, key []byte, watch bool) bool {
		return o == nil || o.Number == 0 || s.node.Accounts.All()[o.Number-1].Rules().Allows(key, watch)
	})
}

// use is what an account has in a shard.
type use struct{ held, waiting int }

func (s *Shard) publishUse() {
	for _, number := range s.Table.ChangedUses() {
		if number == 0 {
			continue // no account has it
		}
		if number >= len(s.published.use) {
			s.published.use = append(s.published.use, make([]use, number+1-len(s.published.use))...)
		}
		a, is, was := s.node.Accounts.All()[number-1], &s.Table.Uses()[number], &s.published.use[number]
		publish(&a.Held, &was.held, is.Held, 0)
		publish(&a.Waiting, &was.waiting, is.Waiting, 0)
	}
}

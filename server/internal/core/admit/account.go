package admit

import (
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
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

// InTheWay is that of the lock table, as far as this node knows the holder and the account, which may be nil, may see it.
func (s *Shard) InTheWay(a *accounts.Account, key []byte) (token uint64, h protocol.Holding) {
	forbidden := a != nil && !a.Rules().Allows(key, true)
	if s.Mode != contract.Serve || forbidden {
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
	s.rulesUnchecked = true
	if s.Mode != contract.Freeze {
		s.endForbidden(now)
	}
}

func (s *Shard) endForbidden(now locktable.Time) {
	s.rulesUnchecked = false
	s.Table.EndForbidden(now, func(o *locktable.Owner, key []byte, watch bool) bool {
		return o == nil || o.Number == 0 || s.node.Accounts.All()[o.Number-1].Rules().Allows(key, watch)
	})
}

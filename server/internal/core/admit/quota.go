package admit

import "github.com/stile-lock/stile/server/internal/core/accounts"

// The quotas max-held and max-waiting refuse only what would add a holder or a waiter (SPEC.md 10.5). A release or a
// renewal passes them, because an account at its quota must not lose the locks that it has. See maxhold.go for the
// quotas of time.

func (r *Request) atMaxHeld(rules *accounts.Rules) bool {
	return rules != nil && rules.MaxHeld > 0 && r.Account.Held.Load() >= rules.MaxHeld
}

func (r *Request) atMaxWaiting(rules *accounts.Rules) bool {
	return rules != nil && rules.MaxWaiting > 0 && r.Account.Waiting.Load() >= rules.MaxWaiting
}

// farOverMaxWaiting reports whether the account has so many more acquires without an answer than may wait.
func (r *Request) farOverMaxWaiting(by int) bool {
	rules := r.rules()
	if rules == nil || rules.MaxWaiting <= 0 {
		return false
	}
	unanswered := r.Account.Waiting.Load() + r.Account.Deferred.Load()
	return unanswered > rules.MaxWaiting+int64(by)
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
		a := s.node.Accounts.All()[number-1]
		is, was := &s.Table.Uses()[number], &s.published.use[number]
		publish(&a.Held, &was.held, is.Held, 0)
		publish(&a.Waiting, &was.waiting, is.Waiting, 0)
	}
}

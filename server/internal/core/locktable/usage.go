package locktable

import "time"

// Use is what an account has in a shard.
type Use struct {
	Held    int
	Waiting int // acquires and watches, also those whose reply waits for an older one

	// Since the shard was made, as in Stats.Wait.
	Grants uint64
	Waited time.Duration

	changed bool
}

// usage counts what each account holds and waits for. Package admit checks the quotas against these counts.
type usage struct {
	byAccount []Use // by the number of the account
	changed   []int // the numbers of those whose flag changed is set
}

// add changes the use of the owner's account, and returns that use. It returns nil if there is no account.
func (u *usage) add(o *Owner, held, waiting int) *Use {
	if o == nil || o.Number == 0 {
		return nil
	}
	return u.addTo(o.Number, held, waiting)
}

func (u *usage) addTo(account, held, waiting int) *Use {
	if account >= len(u.byAccount) {
		u.byAccount = append(u.byAccount, make([]Use, account+1-len(u.byAccount))...)
	}
	use := &u.byAccount[account]
	use.Held += held
	use.Waiting += waiting
	if !use.changed {
		use.changed = true
		u.changed = append(u.changed, account)
	}
	return use
}

// replace takes over what is held and waited for in another table. The statistics stay.
func (u *usage) replace(other *usage) {
	for account, use := range u.byAccount {
		u.addTo(account, -use.Held, -use.Waiting)
	}
	for account, use := range other.byAccount {
		u.addTo(account, use.Held, use.Waiting)
	}
}

func (u *usage) takeChanged() []int {
	accounts := u.changed
	for _, account := range accounts {
		u.byAccount[account].changed = false
	}
	u.changed = accounts[:0]
	return accounts
}

// Uses returns the use of each account by its number. It may be shorter than the greatest one.
func (s *Shard) Uses() []Use { return s.usage.byAccount }

// ChangedUses returns the numbers of the accounts whose use may have changed since its last call.
// The slice is valid until the next call of a method.
func (s *Shard) ChangedUses() []int { return s.usage.takeChanged() }

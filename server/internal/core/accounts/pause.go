package accounts

import "time"

// Refusals cost the node as much as grants, and no quota limits them. So each read with refusals is
// charged to its account, at some times its cost. A pause delays renewals too, so it is shorter than
// the time after which clients give a connection up (SPEC.md 13.3).
const (
	perRead      = 500 * time.Microsecond
	perRefusal   = 200 * time.Microsecond
	burst        = 2 * time.Second
	longestPause = 2 * time.Second
)

// Pause returns how long a connection of the account is not read after a read with so many refusals.
func (a *Account) Pause(now time.Duration, refusals int) time.Duration {
	for {
		old := a.pacedTo.Load()
		to := min(max(time.Duration(old), now)+perRead+time.Duration(refusals)*perRefusal, now+burst+longestPause)
		if a.pacedTo.CompareAndSwap(old, int64(to)) {
			return max(0, to-now-burst)
		}
	}
}

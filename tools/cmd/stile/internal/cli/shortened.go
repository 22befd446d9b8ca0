package cli

import (
	"time"

	"github.com/stile-lock/stile/client"
)

// holderPatience is how long stile keep waits to learn the old lease, before the renewal and again after it.
const holderPatience = 50 * time.Millisecond

// lookAtLease comes before a renewal, and returns the function that warns if the default of --lease has shortened the lease.
// The renewal doesn't depend on the answer: a server without the profile value has none, and a node at a limit serves only renewals (SPEC.md 11.5).
func (k *keepCommand) lookAtLease(a *app, c *client.Client) (warnIfShortened func()) {
	if a.given["lease"] > 0 {
		return func() {}
	}
	var left time.Duration
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		holder, _ := c.Holder(a.ctx, k.Key) // nil after an error; closing the client ends the call
		if holder != nil && holder.Token == k.Token {
			left = holder.Left.Round(time.Second)
		}
	}()
	awaitAnswer := func() bool {
		select {
		case <-answered:
			return true
		case <-time.After(holderPatience):
			return false
		}
	}
	awaitAnswer()
	return func() {
		isKnown := awaitAnswer()
		if isKnown && left > k.Lease {
			a.warn("warning: the lease of %q had %v left, and now has only the default of %v: give --lease to choose its length", k.Key, left, k.Lease)
		}
	}
}

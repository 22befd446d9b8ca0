package client

import (
	"cmp"
	"fmt"
	"time"
)

// MaxHold limits how long the lock is held, from its grant or from [Client.Resume]. After d the lock
// is lost: its context ends with a cause that matches [ErrLeaseLost] and names MaxHold, the [Logger]
// gets a warning, and renewal stops. The client does not release the lock, because the work may still
// be running. The key passes on at the caller's release, which reports the loss, or at the end of the
// lease. d must be above 0.
func MaxHold(d time.Duration) AcquireOption { return AcquireOption{kind: optMaxHold, d: d} }

// DefaultMaxHold is the [MaxHold] of locks that have none of their own. It does not apply to
// [Client.Lead], nor to a key that [Client.RunOnce] keeps after its job.
func DefaultMaxHold(d time.Duration) Option {
	return func(c *config) {
		c.maxHold = d
		c.err = cmp.Or(c.err, checkMaxHold("DefaultMaxHold", d))
	}
}

func checkMaxHold(option string, d time.Duration) error {
	if d <= 0 {
		return fmt.Errorf("%w: %s is %v, it must be above 0: for no limit, leave the option out", ErrInvalid, option, d)
	}
	return checkDuration(option, d)
}

// paramsOf is newParams with the client's defaults.
func (c *Client) paramsOf(opts []AcquireOption) params {
	p := newParams(opts)
	if p.MaxHold == 0 {
		p.MaxHold = c.cfg.maxHold
	}
	return p
}

// Package epochclock keeps the time from which a node takes its epochs (priority-failover.md 4). That
// time is the node's wall clock, unless a peer's clock or the epochs themselves are ahead of the wall
// clock. The difference is the lead.
//
// A lead can mean that another clock is fast, or that this node's clock is slow. So the lead is never
// added to the wall clock of a running node: the time goes on by the monotonic clock, and a wall clock
// that is corrected catches up with it.
//
// The package is pure. Wall clocks are durations since epoch 0, and negative before it.
package epochclock

import "time"

const (
	// Slack is by how much epochs may be ahead of a correct clock without a lead: restarts and
	// promotions in quick succession add a second each.
	Slack = 3 * time.Second
	// Notable is the lead above which an operator should know of it.
	Notable = time.Minute

	day = 24 * time.Hour
)

// Reading has both clocks of a machine at one moment.
type Reading struct{ Wall, Monotonic time.Duration }

// Saved is what the epoch file has, in seconds.
type Saved struct {
	Epoch uint32
	At    uint32 // the wall clock at the write; 0: it was before epoch 0
	Ahead uint32 // how far the time was ahead of At
}

// Clock is the time of one process. The zero value follows the wall clock.
type Clock struct {
	leads bool
	base  time.Duration // if leads: the time when the monotonic clock showed 0
}

func seconds(n uint32) time.Duration { return time.Duration(n) * time.Second }

// Resume returns the clock of a process that starts.
func Resume(saved Saved, now Reading) (c Clock) {
	at, lead := seconds(saved.At), seconds(saved.Ahead)
	if at > 0 {
		lead = max(lead, seconds(saved.Epoch)-at)
	}
	if lead <= Slack {
		return c
	}
	down := max(now.Wall-at, 0)
	if at == 0 || correctedWhileDown(lead, down) {
		down = 0
	}
	c.raise(at+lead+down, now)
	return c
}

// correctedWhileDown reports whether a wall clock that has moved while no process ran is taken for a
// slow one that was corrected. Counting that as time would put the epochs ahead by the whole error, for
// good. Nothing tells it from a long downtime, but after such a downtime the wall clock has passed the
// epochs that were known, or the lead was absurd anyway.
func correctedWhileDown(lead, moved time.Duration) bool {
	return lead > Notable && moved >= min(lead-Slack, max(lead/2, day))
}

func (c *Clock) raise(to time.Duration, now Reading) { c.leads, c.base = true, to-now.Monotonic }

// Lead is by how much the time is ahead of the wall clock.
func (c *Clock) Lead(now Reading) time.Duration {
	lead := c.base + now.Monotonic - now.Wall
	if !c.leads || lead <= Slack {
		return 0
	}
	return lead
}

// Meet takes the second that a peer's clock shows, and reports whether the time had to be raised to it.
func (c *Clock) Meet(second uint32, now Reading) bool {
	ahead := seconds(second) > max(now.Wall+c.Lead(now), 0)+Slack
	if ahead {
		c.raise(seconds(second+2), now) // the second was rounded down, and the message took a while
	}
	return ahead
}

// Learn takes an epoch of another node. That node may have a lead from a clock that this one has never met.
func (c *Clock) Learn(epoch uint32, now Reading) {
	if seconds(epoch) > max(now.Wall+c.Lead(now), 0)+Notable {
		c.raise(seconds(epoch), now)
	}
}

// Save returns what to store with an epoch.
func (c *Clock) Save(epoch uint32, now Reading) Saved {
	const latest = (1<<31 - 1) * time.Second
	at := min(max(now.Wall, 0), latest)
	ahead := min(max(now.Wall+c.Lead(now)-at, 0), latest)
	return Saved{Epoch: epoch, At: uint32(at / time.Second), Ahead: uint32(ahead.Round(time.Second) / time.Second)}
}

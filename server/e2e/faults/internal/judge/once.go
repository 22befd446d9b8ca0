package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// checkOnces demands that a job runs once in its period (SPEC.md 13.23).
func (c *checker) checkOnces() {
	byKey := map[string][]Once{}
	for _, o := range c.onces {
		byKey[o.Key] = append(byKey[o.Key], o)
	}
	for _, calls := range byKey {
		for i, o := range calls {
			for _, other := range calls[:i] {
				c.checkTwoCalls(other, o)
			}
			mayHaveRun := func(other Once) bool {
				return (other.Result == Ran || other.Result == Failed) && other.Asked.Before(o.Done)
			}
			if o.Result == Skipped && !slices.ContainsFunc(calls, mayHaveRun) {
				c.find(Finding{Rule: OnceNever, Caller: o.Caller, From: o.Asked, To: o.Done, Text: o.String()}, 0)
			}
		}
	}
}

// checkTwoCalls compares two calls for one key. The times don't tell which job ran first.
func (c *checker) checkTwoCalls(a, b Once) {
	bothRan := a.Result == Ran && b.Result == Ran
	if !bothRan || a.mayPrecede(b) || b.mayPrecede(a) {
		return
	}
	if b.took() > a.took() {
		a, b = b, a
	}
	f := Finding{
		Rule: OnceTwice, Caller: a.Caller,
		From: earlier(a.Asked, b.Asked), To: later(a.Done, b.Done), Text: fmt.Sprintf("%v and %v", a, b),
	}
	c.findUnless(f, cmp.Or(c.causeOfLostRecord(a, b), c.causeOfLostRecord(b, a)))
}

// causeOfLostRecord returns why the second call may have missed the lock or the record of the first.
func (c *checker) causeOfLostRecord(first, second Once) Cause {
	if second.Done.Before(first.Asked) {
		return ""
	}
	return c.causeOfLoss(change{Span: Span{first.Asked, first.Done}, key: first.Key}, Span{second.Asked, second.Done})
}

func (o Once) took() time.Duration { return o.Done.Sub(o.Asked) }

// mayPrecede reports whether the next job could rightly run after this one: because the period was
// over, or because the lease ended before the record could be delivered.
func (o Once) mayPrecede(next Once) bool {
	return next.Done.Sub(o.Asked) > o.Period-rounding || o.took() > o.Lease-rounding
}

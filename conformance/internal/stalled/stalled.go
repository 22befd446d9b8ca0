// Package stalled says how long a delay the stalls of a busy machine can explain.
package stalled

import (
	"errors"
	"time"
)

// factor allows for a target that has had less of the machine than whoever has measured the stalls.
const factor = 4

type overdue struct {
	error
	delay time.Duration
}

func (o overdue) Unwrap() error { return o.error }

// Overdue marks the failure of a step that has waited in vain for so long, for something that takes next to no time.
func Overdue(delay time.Duration, failure error) error { return overdue{failure, delay} }

// Explains reports whether stalls of this total length can have caused a failure. Any stall can cause one that is not
// overdue, because it sets off the timers of the target.
func Explains(total time.Duration, failure error) bool {
	o, isOverdue := errors.AsType[overdue](failure)
	return !isOverdue || o.delay <= factor*total
}

package fencing

import (
	"errors"
	"fmt"
	"time"
)

// Origin is the time of epoch 0: an epoch from the clock is the number of seconds since then.
var Origin = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	// clockLimit is the first second that is taken for a wrong clock, in the year 2059. It
	// leaves half of the epochs for counting on.
	clockLimit = 1 << 30

	// behindLimit is how many seconds the clock may be behind the known epochs without a
	// warning.
	behindLimit = 60
)

// Choice is the epoch that a node takes next.
type Choice struct {
	Epoch uint32
	// Start is the number before the first one of the sequence.
	Start uint32
	// FromClock: the epoch is the present second of the clock.
	FromClock bool
	// Warning is for the log; empty: none.
	Warning string
}

// ErrEpochsUsedUp is returned by Choose after 2^31-1 epochs.
var ErrEpochsUsedUp = errors.New("no epoch is left after the highest known one")

// Choose returns an epoch that is above the highest known one (0 if none is known), and not
// below the seconds of the clock since [Origin].
//
// The clock keeps tokens rising when epochs were forgotten: on a lost disk, or in a state
// directory that was restored from an older copy. A clock from 2059 on is ignored, and
// CheckClock refuses one that is clearly wrong.
//
// An epoch from the clock starts its sequence at the part of the second that has passed. So a
// node that lost its disk and restarts within the same second gives no token twice.
func Choose(known uint32, clock time.Time) (Choice, error) {
	if known >= maxEpoch {
		return Choice{}, ErrEpochsUsedUp
	}
	second := clock.Unix() - Origin.Unix()
	c := Choice{Epoch: known + 1}
	switch {
	case second >= clockLimit:
		c.Warning = fmt.Sprintf("the clock shows %s, which is ignored: the next epoch is %d", clock.UTC().Format(time.RFC3339), c.Epoch)
	case second < int64(known)-behindLimit:
		c.Warning = fmt.Sprintf("the clock shows %s, but the highest known epoch %d is from %s: the clock is behind or was ahead once, or more than one epoch a second was taken for a long time",
			clock.UTC().Format(time.RFC3339), known, at(known))
	case second > int64(known):
		c.Epoch, c.FromClock = uint32(second), true
		c.Start = uint32(clock.Nanosecond()/int(time.Millisecond)) << 18
	}
	return c, nil
}

func at(epoch uint32) string {
	return Origin.Add(time.Duration(epoch) * time.Second).Format(time.RFC3339)
}

// CheckClock returns an error if the clock is clearly wrong for a program that was built at
// `built`: more than ten years later, or more than a day earlier. The latter matters only if no
// epoch is known (known is 0), as a known one keeps tokens rising.
func CheckClock(known uint32, clock, built time.Time) error {
	switch {
	case clock.After(built.AddDate(10, 0, 0)):
		return fmt.Errorf("the clock shows %s, more than ten years after this program was built (%s): set the clock, or install a newer build",
			clock.UTC().Format(time.RFC3339), built.UTC().Format(time.DateOnly))
	case known == 0 && clock.Before(built.AddDate(0, 0, -1)):
		return fmt.Errorf("the clock shows %s, before this program was built (%s), and the state directory has no epoch: tokens could be lower than earlier ones; set the clock",
			clock.UTC().Format(time.RFC3339), built.UTC().Format(time.DateOnly))
	}
	return nil
}

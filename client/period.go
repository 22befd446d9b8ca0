package client

import (
	"cmp"
	"fmt"
	"time"
)

// clocksAgree is what the clocks of machines may differ by.
const clocksAgree = 5 * time.Second

// Period is how often [Client.RunOnce] runs a job. For a job that a scheduler starts,
// use a period that is aligned to the clock: [Minutes], [Hour], [Day], [Week] or [Month].
type Period struct {
	every   time.Duration
	days    int  // of a calendar period, at most
	ofClock bool // it is a number of minutes
	minutes int
	zone    *time.Location
}

// Every is a period that begins with the call or, if the call had to wait, with the
// end of that wait. A call is skipped if the previous period outlasts the call's [Wait], which is 5
// seconds by default. So one late start of a scheduled job can cost the next run: for a schedule,
// use an aligned period.
func Every(d time.Duration) Period { return Period{every: d} }

// Minutes divides each hour in zone into periods of n minutes: with 15 they begin at
// :00, :15, :30 and :45. n must divide 60. A nil zone is this machine's. A call in the
// last 5 seconds of a period counts for the next one, since a machine's clock may be early.
func Minutes(n int, zone *time.Location) Period { return Period{ofClock: true, minutes: n, zone: zone} }

// Hour is [Minutes] with 60. The zone matters where its offset has a part of an hour, as in India.
func Hour(zone *time.Location) Period { return Minutes(60, zone) }

// Day is the day from midnight to midnight in zone, also one of 23 or 25 hours. A nil
// zone is this machine's. A call in the last 5 seconds of a day counts for the next
// one, since a machine's clock may be early.
func Day(zone *time.Location) Period { return Period{days: 1, zone: zone} }

// Week is like [Day], for the week that begins on Monday.
func Week(zone *time.Location) Period { return Period{days: 7, zone: zone} }

// Month is like [Day], for the month.
func Month(zone *time.Location) Period { return Period{days: 31, zone: zone} }

func (p Period) aligned() bool { return p.ofClock || p.days > 0 }

func (p Period) check() error {
	switch {
	case p.ofClock && (p.minutes < 1 || 60%p.minutes != 0):
		return fmt.Errorf("%w: the period is %d minutes, which does not divide 60: give 1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30 or 60. "+
			"For a schedule, use the longest period that fits between two starts, such as Hour for a job every 6 hours", ErrInvalid, p.minutes)
	case p == Period{}:
		return fmt.Errorf("%w: the period is 0, it must be a millisecond or more", ErrInvalid)
	}
	return checkDuration("the period", p.every)
}

// End returns the end of the period that a call at now belongs to. For [Minutes] with
// a number that does not divide 60 it returns now.
func (p Period) End(now time.Time) time.Time {
	if !p.aligned() || p.check() != nil {
		return now.Add(p.every).Truncate(time.Millisecond)
	}
	zone := cmp.Or(p.zone, time.Local)
	early := now.Add(clocksAgree).In(zone)
	if p.ofClock {
		// A change of the offset later in the period doesn't move its end (SPEC.md 13.23).
		_, seconds := early.Zone()
		offset, length := time.Duration(seconds)*time.Second, time.Duration(p.minutes)*time.Minute
		return early.Add(offset).Truncate(length).Add(length - offset)
	}
	year, month, day := early.Date()
	switch p.days {
	case 1:
		day++
	case 7:
		day += 7 - (int(early.Weekday())+6)%7
	default:
		month, day = month+1, 1
	}
	end := time.Date(year, month, day, 0, 0, 0, 0, zone)
	if end.Day() != time.Date(year, month, day, 12, 0, 0, 0, zone).Day() {
		end = end.Add(time.Hour) // the clocks skip midnight there
	}
	return end
}

// longest is the length of a whole period in any time zone, also if the clocks change within it.
func (p Period) longest() time.Duration {
	if p.days > 0 {
		return time.Duration(p.days*24+2) * time.Hour
	}
	return p.every + time.Duration(p.minutes)*time.Minute
}

// needs is the longest lease that servers must grant. A record may last a twelfth more, which
// covers the 25th hour of a day, and the 5 seconds before a minute.
func (p Period) needs(left time.Duration) time.Duration {
	if !p.aligned() {
		return p.every.Truncate(time.Millisecond)
	}
	return min(left.Truncate(time.Millisecond), time.Duration(p.days)*24*time.Hour+time.Duration(p.minutes)*time.Minute)
}

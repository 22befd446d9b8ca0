package client

import (
	"cmp"
	"time"
)

// clocksAgree is what the clocks of machines may differ by.
const clocksAgree = 5 * time.Second

// Period is how often [Client.OncePer] runs a job.
type Period struct {
	every time.Duration
	days  int // of a calendar period, at most
	zone  *time.Location
}

// Every is a period that begins with the call.
func Every(d time.Duration) Period { return Period{every: d} }

// Day is the day from midnight to midnight in zone, also one of 23 or 25 hours. A nil
// zone is this machine's. A call in the last 5 seconds of a day counts for the next
// one, since a machine's clock may be early.
func Day(zone *time.Location) Period { return Period{days: 1, zone: zone} }

// Week is like [Day], for the week that begins on Monday.
func Week(zone *time.Location) Period { return Period{days: 7, zone: zone} }

// Month is like [Day], for the month.
func Month(zone *time.Location) Period { return Period{days: 31, zone: zone} }

// End returns the end of the period that a call at now belongs to.
func (p Period) End(now time.Time) time.Time {
	if p.days == 0 {
		return now.Add(p.every).Truncate(time.Millisecond)
	}
	zone := cmp.Or(p.zone, time.Local)
	early := now.Add(clocksAgree).In(zone)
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

// needs is the longest lease that servers must grant. A record may last a twelfth more, which
// covers the 25th hour of a day.
func (p Period) needs(left time.Duration) time.Duration {
	if p.days == 0 {
		return p.every.Truncate(time.Millisecond)
	}
	return min(left.Truncate(time.Millisecond), time.Duration(p.days)*24*time.Hour)
}

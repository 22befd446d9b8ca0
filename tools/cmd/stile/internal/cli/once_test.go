package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/client"
)

func TestPeriod(t *testing.T) {
	for _, test := range []struct {
		every, zone, now string
		want             time.Duration
	}{
		{"24h", "", "2026-12-17T03:00:00Z", 24 * time.Hour},
		{"90m", "", "2026-12-17T03:00:00Z", 90 * time.Minute},
		{"1 H 30 m", "", "2026-12-17T03:20:00Z", 90 * time.Minute},
		{"90 seconds", "", "2026-12-17T03:20:00Z", 90 * time.Second},
		{"15 Minutes", "UTC", "2026-12-17T03:20:00Z", 10 * time.Minute},
		{"Day", "UTC", "2026-12-17T03:00:00Z", 21 * time.Hour},
		{"minute", "", "2026-12-17T03:00:07Z", 53 * time.Second},
		{"15minutes", "UTC", "2026-12-17T03:20:00Z", 10 * time.Minute},
		{"15 minutes", "UTC", "2026-12-17T03:20:00Z", 10 * time.Minute},
		{"hour", "UTC", "2026-12-17T03:20:00Z", 40 * time.Minute},
		{"hour", "Asia/Kolkata", "2026-12-17T03:20:00Z", 10 * time.Minute},
		{"day", "UTC", "2026-12-17T00:00:00Z", 24 * time.Hour},
		{"day", "UTC", "2026-12-17T03:00:00Z", 21 * time.Hour},
		{"day", "Europe/Madrid", "2026-12-17T03:00:00Z", 20 * time.Hour},
		{"day", "Europe/Madrid", "2026-12-17T23:30:00Z", 23*time.Hour + 30*time.Minute},
		{"day", "UTC", "2026-12-17T23:59:00Z", time.Minute},
		{"day", "UTC", "2026-12-17T23:59:58Z", 24*time.Hour + 2*time.Second}, // of the next day
		{"day", "Europe/Madrid", "2026-03-28T23:00:00Z", 23 * time.Hour},     // the clocks change
		{"day", "Europe/Madrid", "2026-10-24T22:00:00Z", 25 * time.Hour},
		{"day", "Europe/Madrid", "2026-10-25T02:00:00Z", 21 * time.Hour},
		{"day", "America/Santiago", "2026-09-06T02:00:00Z", 2 * time.Hour}, // to 1:00, there is no midnight
		{"day", "America/Santiago", "2026-09-06T04:00:00Z", 23 * time.Hour},
		{"week", "UTC", "2026-12-17T12:00:00Z", 84 * time.Hour}, // a Thursday
		{"week", "UTC", "2026-12-20T23:00:00Z", time.Hour},
		{"week", "UTC", "2026-12-21T00:00:00Z", 168 * time.Hour},
		{"month", "UTC", "2026-12-31T12:00:00Z", 12 * time.Hour},
		{"month", "UTC", "2026-02-01T00:00:00Z", 28 * 24 * time.Hour},
	} {
		now, err := time.Parse(time.RFC3339, test.now)
		if err != nil {
			t.Fatal(err)
		}
		k := onceCommand{Every: test.every, Zone: test.zone}
		period, err := k.period()
		if got := period.End(now).Sub(now); err != nil || got != test.want {
			t.Errorf("%s in %q from %s: %v, %v; want %v", test.every, test.zone, test.now, got, err, test.want)
		}
	}
	for _, test := range []struct{ every, zone, say string }{
		{"7d", "", "168h"},
		{"1d", "", "a calendar day or 24 hours"},
		{"1 Day", "", "a calendar day or 24 hours"},
		{"1d12h", "", "not a period"},
		{"1 hour", "", "not a period"},
		{"15min", "", "not a period"},
		{"15M", "", "not a period"},
		{"90 minutes", "", "does not divide an hour"},
		{"6hours", "", "--every hour"},
		{"360minutes", "", "--every hour"},
		{"daily", "", "day, week or month"},
		{"", "", "not a period"},
		{"minutes", "", "15minutes"},
		{"15", "", "15minutes"},
		{"-15minutes", "", "not a period"},
		{"7minutes", "", "does not divide an hour"},
		{"0 minutes", "", "does not divide an hour"},
		{"99999999999999999999minutes", "", "does not divide an hour"},
		{"10ms", "", "too short"},
		{"-1h", "", "too short"},
		{"24h", "UTC", "--zone"},
		{"day", "Europe/Madird", "Europe/Madrid"},
	} {
		k := onceCommand{Every: test.every, Zone: test.zone}
		if d, err := k.period(); err == nil || !strings.Contains(err.Error(), test.say) {
			t.Errorf("--every %q --zone %q: %v, %v", test.every, test.zone, d, err)
		}
	}
}

// What is left of a week says nothing about the lease that the next one needs.
func TestPeriodTooLong(t *testing.T) {
	tooLong := fmt.Errorf("%w: the period is 73h, but the servers let a key be held for 24h0m0s at most: raise the account's max-lease or, below cluster version 5, the servers' --max-lease", client.ErrInvalid)
	badKey := fmt.Errorf("%w: the key is empty", client.ErrInvalid)
	for _, test := range []struct {
		every string
		err   error
		needs string
	}{
		{"week", tooLong, "168h"},
		{"month", tooLong, "744h"},
		{"Month", tooLong, "744h"},
		{"73h", tooLong, ""},
		{"week", badKey, ""},
		{"week", client.ErrNoActive, ""},
	} {
		k := onceCommand{Every: test.every}
		want := test.err.Error()
		if test.needs != "" {
			want += " to " + test.needs
		}
		if got := k.refused(nil, test.err); got.Error() != want || !errors.Is(got, test.err) {
			t.Errorf("--every %s: %q, want %q", test.every, got, want)
		}
	}
}

func TestZoneOfTheEnvironment(t *testing.T) {
	for tz, ok := range map[string]bool{"": true, "Asia/Tokyo": true, ":Asia/Tokyo": true, ":/etc/localtime": true, "JST-9": false, "Asia/Tokio": false} {
		t.Setenv("TZ", tz)
		if _, err := (&onceCommand{Every: "day"}).period(); ok != (err == nil) {
			t.Errorf("TZ=%s: %v", tz, err)
		}
		if _, err := (&onceCommand{Every: "day", Zone: "UTC"}).period(); err != nil {
			t.Errorf("TZ=%s with --zone: %v", tz, err)
		}
	}
}

func FuzzAlignedPeriod(f *testing.F) {
	for _, text := range []string{"hour", "15minutes", "15 minutes", "0minutes", "7d"} {
		f.Add(text)
	}
	now := time.Date(2026, 12, 17, 3, 20, 7, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		period, err := alignedPeriod(text, time.UTC)
		end := period.End(now)
		if err == nil && (!end.After(now) || end.Second() != 0) {
			t.Errorf("%q ends at %v", text, end)
		}
	})
}

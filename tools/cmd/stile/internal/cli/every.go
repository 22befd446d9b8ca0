package cli

import (
	"os"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for --zone on machines without it

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/spelling"
)

// mayBeAligned matches a day, and the words for hours and minutes: 1d can be a calendar day, and "1 hour" an hour of the clock.
var mayBeAligned = lazy.Regexp(`(?i)[^a-z](d|hr|hour|min)`)

// period reads --every and --zone.
func (k *onceCommand) period() (none client.Period, _ error) {
	d, err := spelling.Duration(k.Every)
	isDuration := err == nil && !mayBeAligned().MatchString(k.Every)
	switch {
	case isDuration && d < time.Second:
		return none, failed(ExitFailure, "--every %s is too short: give a duration like 24h", k.Every)
	case isDuration && k.Zone != "":
		return none, failed(ExitFailure, "--zone needs an aligned period, like --every hour or day: %s is the same in every zone", k.Every)
	case isDuration:
		return client.Every(d), nil
	}
	zone, err := k.zone()
	if err != nil {
		return none, err
	}
	return alignedPeriod(k.Every, zone)
}

func (k *onceCommand) zone() (*time.Location, error) {
	if k.Zone != "" {
		zone, err := time.LoadLocation(k.Zone)
		if err != nil {
			return nil, failed(ExitFailure, "--zone %s is not a time zone: give a name like Europe/Madrid or UTC", k.Zone)
		}
		return zone, nil
	}
	// Go takes a TZ that it doesn't understand for UTC.
	tz := strings.TrimPrefix(os.Getenv("TZ"), ":")
	_, err := time.LoadLocation(tz)
	if err != nil && !strings.HasPrefix(tz, "/") {
		return nil, failed(ExitFailure, "TZ=%s is not the name of a time zone: give --zone with a name like Europe/Madrid or UTC", tz)
	}
	return time.Local, nil
}

// forASchedule keeps users of cron from a duration, with which a late start makes the next run skip.
const forASchedule = "For a schedule, give the longest period that fits between two starts, such as --every hour for a job every 6 hours"

// alignedPeriod reads the texts of SPEC.md 13.23.
func alignedPeriod(text string, zone *time.Location) (none client.Period, _ error) {
	word := strings.ToLower(strings.TrimSpace(text))
	switch word {
	case "minute":
		return client.Minutes(1, zone), nil
	case "hour":
		return client.Hour(zone), nil
	case "day":
		return client.Day(zone), nil
	case "week":
		return client.Week(zone), nil
	case "month":
		return client.Month(zone), nil
	}
	unit := strings.TrimLeft(word, "0123456789")
	number := strings.TrimSuffix(word, unit)
	if number != "" && (unit == "minutes" || unit == " minutes") {
		n, err := strconv.Atoi(number)
		if err != nil || n == 0 || 60%n != 0 {
			return none, failed(ExitFailure, "--every %s does not divide an hour: give 1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30 or 60 minutes. %s", text, forASchedule)
		}
		return client.Minutes(n, zone), nil
	}
	hint := ""
	if strings.HasPrefix(strings.TrimSpace(unit), "d") && number != "" {
		hint = " (a day can be a calendar day or 24 hours, so write a duration in hours, like 168h)"
	}
	return none, failed(ExitFailure, "--every %s is not a period: give minute, 15minutes, hour, day, week or month. %s. Without a schedule, you can give a duration like 24h%s",
		text, forASchedule, hint)
}

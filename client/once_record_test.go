package client

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// meetsRecord calls RunOnce for a key that has a record.
func (w *world) meetsRecord(at, until string, period Period) (OnceResult, error) {
	record := "once until=" + until + " at=" + at + " by=other"
	w.server("n0:5625", func(c *sconn, _ request4) {
		c.send("W o'clock 7 3600 1 =%s", protocol.AppendEscaped(nil, record))
	}, values)
	var log warnings
	return w.client("n0:5625", log.option()).RunOnce(bg, "o'clock", period, nil)
}

func TestRecordOfALongerPeriod(t *testing.T) {
	for _, v := range vectors[struct {
		Every, At, Until string
		Minutes          int
		DurationMS       int `json:"duration_ms"`
		Longer           bool
	}](t, "../protocol/testdata/vectors/records.json") {
		for _, name := range []string{"UTC", "Pacific/Kiritimati", "Europe/Madrid"} {
			zone, err := time.LoadLocation(name)
			check(t, err)
			period := map[string]Period{"day": Day(zone), "week": Week(zone), "month": Month(zone), "": Minutes(v.Minutes, zone)}[v.Every]
			if v.DurationMS > 0 {
				period = Every(time.Duration(v.DurationMS) * time.Millisecond)
			}
			virtual(t, func(w *world) {
				result, err := w.meetsRecord(v.At, v.Until, period)
				want := "the record of a longer period, until " + v.Until + `. To end that record, run: stile release --token 7 -- 'o'\''clock'`
				isRefused := errors.Is(err, ErrInvalid) && OutcomeOf(err) == DidNotHappen && strings.HasSuffix(fmt.Sprint(err), want)
				isSkipped := err == nil && result.Skipped
				if isRefused != v.Longer || isSkipped == v.Longer || result.Skipped != isSkipped {
					t.Errorf("%+v in %s: got %+v and %v", v, name, result, err)
				}
			})
		}
	}
}

func TestRecordWithoutATimeSkipsTheJob(t *testing.T) {
	virtual(t, func(w *world) {
		result, err := w.meetsRecord("yesterday", "2000-01-02T00:00:00.000Z", Every(time.Hour))
		if err != nil || !result.Skipped {
			t.Errorf("got %+v and %v", result, err)
		}
	})
}

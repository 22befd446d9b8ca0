package client

import (
	"fmt"
	"log/slog"
	"strings"
	"time"
)

const recordTime = "2006-01-02T15:04:05.000Z"

// farOff is by how much a record may outlast its lease without a warning.
const farOff = 30 * time.Second

func parseRecord(value string) (OnceResult, bool) {
	text, ok := strings.CutPrefix(value, "once ")
	fields := map[string]string{}
	for field := range strings.SplitSeq(text, " ") {
		name, is, _ := strings.Cut(field, "=")
		fields[name] = is
	}
	until, err := time.Parse(recordTime, fields["until"])
	at, _ := time.Parse(recordTime, fields["at"])
	return OnceResult{Skipped: true, By: fields["by"], At: at, Until: until}, ok && err == nil
}

// checkClock compares a record's end with its lease, which the server counts on its own clock.
// A longer lease shows nothing, because an outage extends it (SPEC.md 13.23).
func (o *once) checkClock(record OnceResult, lease time.Duration) {
	offset := time.Until(record.Until) - lease
	if o.warned || offset <= farOff {
		return
	}
	o.warned = true
	text := "stile: a clock is far off, so the job may be skipped or run twice: check this machine and the one that made the record"
	o.c.warn(slog.LevelWarn, text, "key", o.key, "by", record.By, "clock_offset", offset.Round(time.Second))
}

// checkPeriod refuses a record that is longer than any that this call's period gives (SPEC.md 13.23). Both of its
// times come from one clock, so the clock of this machine does not count.
func (o *once) checkPeriod(record OnceResult, token uint64) error {
	isLonger := !record.At.IsZero() && record.Until.Sub(record.At) > o.period.longest()+clocksAgree
	if !isLonger {
		return nil
	}
	return &Error{Op: "once", Key: o.key, Outcome: DidNotHappen, Err: &longerRecordError{o.key, token, record.Until}}
}

// longerRecordError is an [ErrInvalid].
type longerRecordError struct {
	key   string
	token uint64
	until time.Time
}

func (e *longerRecordError) Error() string {
	quoted := strings.ReplaceAll(e.key, "'", `'\''`)
	return fmt.Sprintf("%v: the key has the record of a longer period, until %s. To end that record, run: stile release --token %d -- '%s'",
		ErrInvalid, e.until.Format(recordTime), e.token, quoted)
}

func (*longerRecordError) Unwrap() error { return ErrInvalid }

// Record lets the program stile put its own flags into the command.
func (e *longerRecordError) Record() (token uint64, until time.Time) { return e.token, e.until }

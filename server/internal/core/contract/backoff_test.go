package contract

import (
	"testing"
	"time"
)

func TestBackoffForgetsAfterAWholeTrial(t *testing.T) {
	var b Backoff
	now := time.Hour
	want := func(when string, n int) {
		t.Helper()
		if got := b.Failures(now); got != n {
			t.Errorf("%s: %d failures, want %d", when, got, n)
		}
	}
	b.EndTrial(now, true)
	want("a failure without a trial", 0)
	b.Fail(now)
	now += Trial - 1
	b.Fail(now)
	want("two in a row", 2)
	b.EndTrial(now, false)
	now += 10 * Trial
	want("long after a trial was cut short", 2)
	b.BeginTrial(now)
	now += Trial - 1
	b.EndTrial(now, true)
	want("a failure at the end of a trial", 3)
	b.BeginTrial(now)
	now += Trial
	want("after a whole trial", 0)
	b.EndTrial(now, true)
	want("a failure after a whole trial", 0)
}

func TestDoubled(t *testing.T) {
	for _, tt := range []struct {
		from  time.Duration
		times int
		want  time.Duration
	}{
		{0, 0, 0},
		{0, 1, time.Second},
		{100 * time.Millisecond, 2, 2 * time.Second},
		{time.Second, 3, 8 * time.Second},
		{time.Second, 1 << 30, MaxBackoff},
		{time.Hour, 2, time.Hour},
	} {
		if got := Doubled(tt.from, tt.times); got != tt.want {
			t.Errorf("%v doubled %d times is %v, want %v", tt.from, tt.times, got, tt.want)
		}
	}
}

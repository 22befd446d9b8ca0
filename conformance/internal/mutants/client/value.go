package client

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/protocol"
)

var errUnsupported = fail("unsupported", "no", "no server lists value")

// hasValue reports whether a server lists the profile, or may do so because none is connected.
func (c *Client) hasValue() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	live := slices.ContainsFunc(c.slots, func(s *slot) bool { return s.conn != nil })
	return !live || c.f.ValueAlways || c.next(new(int), func(n *conn) bool { return n.value }) != nil
}

// ask sends a W or an F until a server has served it.
func (c *Client) ask(ctx context.Context, line string) (answer, *failure) {
	fields := strings.Fields(line)
	var target *slot
	for failed := 0; ctx.Err() == nil && failed < 5; time.Sleep(50 * time.Millisecond) {
		c.mu.Lock()
		n := c.forDelivery(&delivery{op: "R"}, nil, target)
		if n == nil {
			c.askForDelivery(nil, target)
			c.mu.Unlock()
			failed++
			continue
		}
		r := n.send(fields[0], fields[1], line, make(chan answer, 1))
		if fields[0] == "K" {
			r.token = fields[2]
		}
		c.mu.Unlock()
		select {
		case <-ctx.Done():
		case x := <-r.answer:
			switch {
			case x.field(0) == "M" && !c.f.QuestionNotMoved:
				c.mu.Lock()
				if target = c.follow(n, x.field(3)); target != nil {
					target.ask()
				}
				c.mu.Unlock()
			case x.field(0) == fields[0] || x.field(3) == "not-held":
				return x, nil
			case fields[0] == "F" && x.field(3) == "no-active" && !c.f.RecordOnce: // for as long as the scenario lasts
			case x.field(0) != "" || fields[0] == "F" && c.f.RecordOnce:
				return x, &failure{"refused", x.field(3), "maybe", ""}
			}
		}
	}
	return answer{}, fail("no_connection", "maybe", "")
}

// holder sends a W with the given further fields.
func (c *Client) holder(ctx context.Context, key, more string) (testee.Reply, *failure) {
	if !c.hasValue() {
		return testee.Reply{}, errUnsupported
	}
	x, f := c.ask(ctx, "W "+key+more)
	r := testee.Reply{OK: true, Held: new(x.field(0) == "W"), Token: "0"}
	if *r.Held {
		r.Token = x.field(2)
		r.Holders, _ = strconv.Atoi(x.field(4))
		if value, ok := strings.CutPrefix(x.field(5), "="); ok && c.f.ValueRaw {
			r.Value = hex.EncodeToString([]byte(value))
		} else if ok {
			r.Value = hex.EncodeToString(protocol.AppendUnescaped(nil, []byte(value)))
		}
	}
	return r, f
}

func (c *Client) watch(ctx context.Context, key string, count int) (testee.Reply, *failure) {
	all, more := testee.Reply{OK: true, Seen: new([]testee.Reply)}, ""
	for len(*all.Seen) < count {
		r, f := c.holder(ctx, key, more)
		if f != nil && (f.kind != "no_connection" || ctx.Err() != nil || c.f.WatchEnds) {
			return all, f
		}
		if next := " " + r.Token + " 30"; f == nil && (next != more || c.f.WatchRepeats) {
			*all.Seen, more = append(*all.Seen, r), next
		}
	}
	return all, nil
}

// acquireAll returns the first lock, which has the others.
func (c *Client) acquireAll(ctx context.Context, keys []string, wait, lease time.Duration) (*lock, *failure) {
	slices.Sort(keys)
	if c.f.KeysAsUTF16 {
		slices.SortFunc(keys, func(a, b string) int { return slices.Compare(utf16.Encode([]rune(a)), utf16.Encode([]rune(b))) })
	}
	ctx, lost := context.WithCancelCause(ctx)
	defer lost(nil)
	began := time.Now()
	keys = slices.Compact(keys)
	tried := c.tryAll(ctx, keys, lease)
	var held []*lock
	for _, key := range keys {
		left := wait
		if wait > 0 && !c.f.WaitForEach {
			left = max(wait-time.Since(began).Truncate(time.Millisecond), time.Millisecond)
		}
		l, f := tried[key], (*failure)(nil)
		if l == nil {
			l, f = c.acquire(ctx, key, left, lease, nil, "")
		}
		if f != nil {
			c.releaseAll(held)
			errors.As(context.Cause(ctx), &f)
			return nil, f
		}
		held = append(held, l)
		go func() {
			for !c.f.SomeNotRenewed && !c.wait(time.Now().Add(lease/3), ctx.Done(), func() bool { return false }) && ctx.Err() == nil {
				if f := l.keep(ctx, lease); f != nil && !c.f.LostKeyIgnored {
					lost(f)
				}
			}
		}()
	}
	c.mu.Lock()
	anyLost := slices.ContainsFunc(held, func(l *lock) bool { return l.lost })
	c.mu.Unlock()
	if anyLost && !c.f.LostKeyIgnored {
		c.releaseAll(held)
		return nil, fail("not_held", "no", "a key was lost before all were granted")
	}
	held[0].others = held[1:]
	return held[0], nil
}

func (c *Client) releaseAll(held []*lock) {
	for _, l := range held {
		if !c.f.KeepsSome {
			_ = l.release(context.Background())
		}
	}
}

// tryAll tries all keys on one connection, and returns the locks before the first key that is not free.
func (c *Client) tryAll(ctx context.Context, keys []string, lease time.Duration) map[string]*lock {
	var tries []*acquire
	c.mu.Lock()
	if n := c.next(new(int), func(n *conn) bool { return n.resume }); n != nil && !c.f.OneByOne {
		for _, key := range keys {
			a := &acquire{c: c, key: key, wait: -1, lease: lease, start: time.Now(), tried: map[*conn]bool{}}
			_ = a.send(n) // only a share or a wait can fail
			tries = append(tries, a)
		}
	}
	c.mu.Unlock()
	locks, gap := map[string]*lock{}, false
	for _, a := range tries {
		r := a.asked[0]
		if !gap && c.wait(time.Now().Add(200*time.Millisecond), ctx.Done(), a.answerReady) {
			x := <-r.answer
			if a.asked = nil; x.field(0) == "A" {
				locks[a.key], _ = a.granted(ctx, r, x)
			}
		}
		gap = locks[a.key] == nil && !c.f.KeepsLaterKeys
		a.leaveNothing(true)
	}
	return locks
}

const recordTime = "2006-01-02T15:04:05.000Z"

// period is a duration, or the aligned period of a minute.
type period struct {
	length time.Duration
	minute bool
}

// plan returns the end of the period and the horizon, for a call that is made now (SPEC.md 13.23).
func (p period) plan(wait time.Duration) (until, horizon time.Time) {
	now := time.Now()
	if !p.minute {
		return now.Add(p.length), now.Add(wait)
	}
	horizon = now.Add(5 * time.Second)
	return horizon.Truncate(time.Minute).Add(time.Minute), horizon
}

func (c *Client) once(ctx context.Context, key string, p period, wait, lease time.Duration, fails bool) (testee.Reply, *failure) {
	until, horizon := p.plan(wait)
	endOfWait := time.Now().Add(min(wait, time.Until(until)/2))
	for {
		over := !time.Now().Before(endOfWait)
		h, f := c.holder(ctx, key, "")
		exact := f != errUnsupported
		value, _ := hex.DecodeString(h.Value)
		var end, at, by string
		_, notRecord := fmt.Sscanf(string(value), "once until=%s at=%s by=%s", &end, &at, &by)
		ends, _ := time.Parse(recordTime, end)
		switch {
		case !exact && !c.f.OnceNeedsValue:
		case f != nil && c.f.NoServerIsBusy:
			return testee.Reply{OK: true, Result: "busy"}, nil
		case f != nil:
			return h, f
		case notRecord == nil && (ends.After(horizon) && !c.f.RecordIgnored || c.f.AnyRecordSkips), *h.Held && c.f.HeldSkips:
			return testee.Reply{OK: true, Result: "skipped", By: by}, nil
		case notRecord == nil && !c.f.RecordIgnored:
			if !c.f.RecordReleasedEarly {
				time.Sleep(time.Until(ends))
			}
			_ = c.deliver(ctx, &delivery{op: "R", key: key, arg: h.Token})
			continue
		case *h.Held && over:
			return testee.Reply{OK: true, Result: "busy"}, nil
		}
		l, f := c.acquire(ctx, key, max(time.Until(endOfWait).Truncate(time.Millisecond), time.Millisecond), lease, nil, "")
		switch {
		case f == nil:
			if p.minute && !c.f.PeriodOfTheCall {
				until, _ = p.plan(wait)
			}
			return testee.Reply{OK: true, Result: "ran"}, c.runJob(ctx, l, until, exact, fails)
		case f.kind != "timeout":
			return h, f
		case !exact:
			return testee.Reply{OK: true, Result: "busy"}, nil
		}
	}
}

func (c *Client) runJob(ctx context.Context, l *lock, until time.Time, exact, fails bool) *failure {
	left := time.Until(until).Truncate(time.Millisecond)
	if left > time.Minute && !c.f.MaximumUnchecked {
		if probe, f := c.acquire(ctx, l.key+"#max", 0, left, new(0), ""); f == nil {
			_ = probe.release(ctx)
		}
	}
	switch {
	case fails && !c.f.FailureRecorded:
		_ = l.release(ctx)
		return fail("other", "yes", "the job failed")
	case !exact || c.f.KeepForRecord:
		return l.keep(ctx, left)
	}
	c.mu.Lock()
	l.released = true
	c.mu.Unlock()
	value := fmt.Sprintf("once until=%s at=%s by=%s", until.UTC().Format(recordTime), time.Now().UTC().Format(recordTime), plainName)
	x, f := c.ask(ctx, fmt.Sprintf("F %s %s %s =%s", l.key, l.token, text(left), protocol.AppendEscaped(nil, value)))
	if f != nil && c.f.RecordReleased {
		_ = l.release(ctx)
	}
	isShort := x.field(0) == "F" && duration(x.field(3)) < time.Until(until)-5*time.Second
	if isShort && !c.f.RecordUnchecked {
		return fail("unsupported", "yes", "the job ran, but that is not recorded")
	}
	return f
}

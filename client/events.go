package client

import (
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
)

// EventKind says what an [Event] tells of.
type EventKind uint8

const (
	// EventWait: a call for a lock has ended, after Duration, with Token or with Err. A call for
	// several keys has one for each key, or one for the key that it failed at. [Client.Resume] has
	// none, and [Client.RunOnce] has one each time that it asks for the key.
	EventWait EventKind = iota + 1
	// EventHold: a lock has ended in whatever way, Duration after its grant. Each lock that the
	// program got has exactly one.
	EventHold
	// EventLoss: a lock was lost, or its [FastRelease] has failed, with Err. It comes before the
	// lock's EventHold, unless only the answer to the release tells of it.
	EventLoss
	// EventReconnect: a lost connection to Addr is back after Duration.
	EventReconnect
)

// String returns "wait", "hold", "loss" or "reconnect".
func (k EventKind) String() string {
	if k < EventWait || k > EventReconnect {
		return "EventKind(" + strconv.Itoa(int(k)) + ")"
	}
	return [...]string{"wait", "hold", "loss", "reconnect"}[k-EventWait]
}

// Event is what [OnEvent] reports. Fields that don't apply to its kind are zero.
type Event struct {
	Kind     EventKind
	Key      string
	Token    uint64
	Duration time.Duration
	Err      error
	Addr     string
}

// OnEvent has the client call f for waits, holds, losses and reconnects, for metrics and traces;
// examples/telemetry has an f for OpenTelemetry. ctx has the values of the call that asked for the
// lock, so that a span finds its parent. It may have ended. If a lock outlives a web handler, don't ask for it with a
// context that the framework reuses, because f would get the values of another request.
//
// The events of one lock come in order, others also at the same time. f runs in the caller's
// goroutine or in one of its own. If f blocks, it delays that caller and the later events of that lock,
// but no renewal, and no lock's context. A panic in f goes to the [Logger].
func OnEvent(f func(ctx context.Context, e Event)) Option {
	return func(c *config) { c.onEvent = f }
}

// events has the events of one lock on their way to the hook.
type events struct {
	ctx       context.Context
	queue     []Event
	isTelling bool // a goroutine calls the hook for them, or will when its step has ended
}

// tell calls the hook, if there is one. The machine is not locked.
func (c *Client) tell(ctx context.Context, e Event) {
	if c.cfg.onEvent == nil {
		return
	}
	defer func() {
		reason := recover()
		if reason != nil {
			c.warn(slog.LevelError, "stile: the function of OnEvent has panicked", "event", e.Kind, "reason", reason, "stack", string(debug.Stack()))
		}
	}()
	c.cfg.onEvent(ctx, e)
}

// acquireTraced is acquire for a lock that the program gets.
func (c *Client) acquireTraced(ctx context.Context, key string, p params) (*Lock, error) {
	if c.cfg.onEvent == nil {
		return c.acquire(ctx, key, p)
	}
	began := time.Now()
	l, err := c.acquire(ctx, key, p)
	if err != nil {
		c.reportWait(ctx, nil, err, time.Since(began))
		return nil, err
	}
	c.reportGrants(ctx, time.Since(began), &l.grant)
	return l, nil
}

// reportGrants reports the end of a call that has got these grants. If the hook ends the goroutine, nobody could release
// them, so they are given back (SPEC.md 13.6).
func (c *Client) reportGrants(ctx context.Context, took time.Duration, grants ...*machine.Grant) {
	hasReturned := false
	defer func() {
		if !hasReturned {
			c.call(context.Background(), func(m *machine.Machine, call *machine.Call) { m.GiveBack(call, grants) })
		}
	}()
	for _, g := range grants {
		c.reportWait(ctx, lockOf(g), nil, took)
	}
	hasReturned = true
}

// reportWait reports the end of a call, and from now on what becomes of its lock.
func (c *Client) reportWait(ctx context.Context, l *Lock, err error, took time.Duration) {
	e := Event{Kind: EventWait, Duration: took, Err: err}
	failure, failed := errors.AsType[*Error](err)
	if failed {
		e.Key = failure.Key
	} else {
		e.Key = l.Key()
		e.Token = l.Token()
		defer l.observe(ctx)
	}
	c.tell(ctx, e)
}

// observe has the hook hear what becomes of the lock, if there is a hook.
func (l *Lock) observe(ctx context.Context) {
	if l.c.cfg.onEvent == nil {
		return
	}
	l.c.step(func(m *machine.Machine) {
		l.viewed().events.ctx = ctx
		m.Observe(&l.grant)
	})
}

// report queues an event within a step. One goroutine at a time tells those of a lock, which keeps their order.
func (l *Lock) report(e Event, waiter any) {
	e.Key = l.Key()
	e.Token = l.Token()
	events := &l.view.events
	events.queue = append(events.queue, e)
	if !events.isTelling {
		events.isTelling = true
		l.c.driver.Later(waiter, func() { l.c.tellAll(events) })
	}
}

func (c *Client) tellAll(events *events) {
	for {
		c.driver.Lock()
		queue := events.queue
		events.queue = nil
		events.isTelling = queue != nil
		c.driver.Unlock()
		if queue == nil {
			return
		}
		for _, e := range queue {
			c.tell(events.ctx, e)
		}
	}
}

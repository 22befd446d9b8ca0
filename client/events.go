package client

import (
	"context"
	"strconv"
	"sync"
	"time"
)

// EventKind says what an [Event] tells of.
type EventKind uint8

const (
	// EventWait: a call for a lock has ended, after Duration, with Token or with Err. A call for
	// several keys has one for each key, or one for the key that it failed at.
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
// lock, so that a span finds its parent. It may have ended.
//
// The events of one lock come in order, others also at the same time. f runs in the caller's
// goroutine or in one of the client's, so it must be quick, and must not wait for a server. A panic
// in f goes to the [Logger].
func OnEvent(f func(ctx context.Context, e Event)) Option {
	return func(c *config) { c.onEvent = f }
}

// trace has the events of one lock on their way to the hook. Guarded by Client.mu.
type trace struct {
	c       *Client
	ctx     context.Context
	events  []Event
	telling bool // a goroutine calls the hook for them, or will when it unlocks

	lost, ended bool // was reported
}

// mutex is Client.mu. Whoever has caused events calls the hook for them once it has unlocked.
type mutex struct {
	sync.Mutex
	traces []*trace
}

func (m *mutex) Unlock() {
	if m.traces == nil {
		m.Mutex.Unlock()
		return
	}
	traces := m.traces
	m.traces = nil
	for _, t := range traces {
		for t.events != nil {
			events := t.events
			t.events = nil
			m.Mutex.Unlock()
			for _, e := range events {
				t.c.tell(t.ctx, e)
			}
			m.Lock()
		}
		t.telling = false
	}
	m.Mutex.Unlock()
}

func (t *trace) add(e Event) {
	if t.events = append(t.events, e); !t.telling {
		t.telling = true
		t.c.mu.traces = append(t.c.mu.traces, t)
	}
}

// tell calls the hook. Client.mu is not locked.
func (c *Client) tell(ctx context.Context, e Event) {
	defer func() {
		if reason := recover(); reason != nil {
			c.cfg.log.Error("stile: the function of OnEvent has panicked", "event", e.Kind, "reason", reason)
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
	c.traceWait(ctx, key, l, err, time.Since(began))
	return l, err
}

// traceWait reports the end of a call, and from now on what becomes of its lock.
func (c *Client) traceWait(ctx context.Context, key string, l *Lock, err error, took time.Duration) {
	e := Event{Kind: EventWait, Key: key, Duration: took, Err: err}
	if l != nil {
		e.Token = l.token
		defer l.startTrace(ctx)
	}
	c.tell(ctx, e)
}

// startTrace locks Client.mu itself.
func (l *Lock) startTrace(ctx context.Context) {
	l.Context() // its timer notices the end of the lease
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.trace = (&trace{c: l.c, ctx: ctx}); l.state != lockHeld {
		l.traceEnd()
	}
}

// traceEnd reports that the program has the lock no longer.
func (l *Lock) traceEnd() {
	if l.trace == nil || l.trace.ended {
		return
	}
	if l.state == lockLost && l.cause != ErrClosed {
		l.traceLoss(l.cause)
	}
	l.trace.ended = true
	l.trace.add(Event{Kind: EventHold, Key: l.key, Token: l.token, Duration: time.Since(l.granted)})
}

func (l *Lock) traceLoss(err error) {
	if l.trace != nil && !l.trace.lost {
		l.trace.lost = true
		l.trace.add(Event{Kind: EventLoss, Key: l.key, Token: l.token, Err: err})
	}
}

// traceReconnect is called when an endpoint has a live connection.
func (s *endpoint) traceReconnect(now time.Time) {
	if s.c.cfg.onEvent != nil && !s.lostAt.IsZero() {
		t := &trace{c: s.c, ctx: context.Background()}
		t.add(Event{Kind: EventReconnect, Addr: s.addr.text, Duration: now.Sub(s.lostAt)})
	}
}

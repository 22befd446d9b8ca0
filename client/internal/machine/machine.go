package machine

import (
	"log/slog"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// Settings are fixed for the life of a machine.
type Settings struct {
	Addresses []Address
	// Name goes into the hello. DefaultName is what it would be without the option.
	Name, DefaultName string
	// NoncePrefix is the result of [NoncePrefix].
	NoncePrefix    []byte
	ConnectTimeout time.Duration
	// RetryFor is how long an acquire looks for a server that serves. That also holds while no address
	// can be reached if RetriesUnreachable is set.
	RetryFor           time.Duration
	RetriesUnreachable bool
	OnlyListed         bool
	HasLifelines       bool
	// Jitter spreads the time between two dials in the background.
	Jitter func(time.Duration) time.Duration

	// These make the values that users see, whose types belong to the API. NewGrant returns an empty
	// Grant, which may be part of a larger allocation.
	NewGrant       func() *Grant
	NewError       func(*Failure) error
	NewServerError func(*protocol.Answer) error
	// IsForgotten reports whether the program has dropped a lock with [Options.RenewsByDefault].
	IsForgotten func(*Grant) bool
}

// Machine is the whole state of one client.
type Machine struct {
	settings Settings
	now      Time
	timers   timers
	effects  []Effect

	pool         pool
	backlog      backlog
	freeRequests list[request]
	answer       answer // the one that is being handled

	acquires  acquires
	nonces    nonces
	keys      keyStates
	order     order
	longWaits longWaits

	grants      grants
	keeps       list[keep] // those that have their turn
	deliveries  deliveries
	outstanding int             // how many grants are
	shortened   []time.Duration // the leases of which warnIfShortened has warned
	warnings    []*similar
	closing     closing
}

// New returns a machine at the time [Start], which is about to dial all addresses.
func New(settings Settings) *Machine {
	m := &Machine{settings: settings, now: Start}
	m.nonces.prefix = settings.NoncePrefix
	m.pool.m = m
	m.longWaits = longWaits{m: m, askedAt: map[string]Time{}}
	m.keys.of = map[string]*keyState{}
	m.deliveries.m = m
	m.closing.m = m
	m.pool.open()
	return m
}

// SetTime begins a step. The time must have been read after the bytes that the step receives, and before
// the bytes that it sends are written.
func (m *Machine) SetTime(now Time) { m.now = max(m.now, now) }

// Now returns the time of the step.
func (m *Machine) Now() Time { return m.now }

// Settle ends a step: it does all that is due, and returns the effects in their order. The slice is
// valid until the next input.
func (m *Machine) Settle() []Effect {
	m.timers.run(m.now)
	m.keys.tidy()
	effects := m.effects
	m.effects = m.effects[:0]
	return effects
}

// Deadline returns when the machine needs a step even without an input, or [Never].
func (m *Machine) Deadline() Time { return m.timers.next() }

func (m *Machine) emit(e Effect) { m.effects = append(m.effects, e) }

func (m *Machine) log(level slog.Level, text string, attrs ...any) {
	m.emit(Log{Level: level, Text: text, Attrs: attrs})
}

// soon has a timer run at the end of this step. An operation that goes on from there never finds
// another one half done.
func (m *Machine) soon(t *timer, owner timerOwner) { m.timers.set(t, owner, m.now) }

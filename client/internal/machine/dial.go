package machine

import (
	"errors"
	"fmt"
	"slices"
)

// An attempt to connect first asks the driver for a Plan, and then gives each IP address its turn with a Conn
// of its own (SPEC.md 13.2). The lookup and the credentials have the driver's limit, and not the attempt's.

// Plan is what an attempt needs to know.
type Plan struct {
	// Targets has one host:port or more.
	Targets []string
	Secret  string
	// TLS belongs to the driver.
	TLS any
	// Refuse is set if the user's Dialer has to bring TLS. The driver fails with its result if there is none.
	Refuse func() error
}

// SecretFor returns the secret to send. Without TLS, anybody on the way can forge a redirect. So the secret then goes
// only to addresses that the user has given (SPEC.md 13.9).
func (p *Plan) SecretFor(isListed, isSecure bool) string {
	if isListed || isSecure {
		return p.Secret
	}
	return ""
}

// dial is the part of a Conn that counts until the connection is live.
type dial struct {
	conn     *Conn
	plan     *Plan // nil until it is prepared
	index    int   // in plan.Targets
	failures error // at the earlier targets
	timer    timer // for TCP, TLS and the hello together
}

var (
	errNoDial  = errors.New("no connection in time")
	errNoHello = errors.New("connected, but no answer to the hello in time")
)

func (e *endpoint) prepare() {
	e.attempt = newConn(e)
	e.m.emit(Prepare{e.attempt})
}

// Address returns the address that the connection is for.
func (n *Conn) Address() Address { return n.endpoint.address }

// IsListed reports whether the user has given that address.
func (n *Conn) IsListed() bool { return n.endpoint.isListed }

// Plan returns the argument of [Conn.Prepared].
func (n *Conn) Plan() *Plan { return n.dial.plan }

// Target returns the host:port to dial.
func (n *Conn) Target() string { return n.dial.plan.Targets[n.dial.index] }

// Prepared is the answer to [Prepare]. If there is no plan, the answer is [Conn.Closed].
func (n *Conn) Prepared(plan *Plan) {
	if n.state == connDead {
		return
	}
	PreferTarget(plan.Targets, n.endpoint.home.goodTarget)
	n.dial.plan = plan
	n.dial.begin()
}

// PreferTarget moves the target that worked last to the front.
func PreferTarget(targets []string, good string) {
	i := slices.Index(targets, good)
	if i > 0 {
		targets[0], targets[i] = targets[i], targets[0]
	}
}

// begin dials one target. The last one gets more time if no call waits for it.
func (d *dial) begin() {
	m := d.conn.m
	limit := m.settings.ConnectTimeout
	if d.isLast() && !d.conn.endpoint.isUrgent {
		limit = max(limit, BackgroundConnectTimeout)
	}
	m.timers.set(&d.timer, d, m.now+limit)
	m.emit(Dial{d.conn})
}

func (d *dial) isLast() bool { return d.index == len(d.plan.Targets)-1 }

// hurry cuts what is left of the dial's time, because a call waits for it.
func (n *Conn) hurry() {
	if n.dial.timer.isSet() {
		n.m.timers.setBy(&n.dial.timer, &n.dial, n.m.now+n.m.settings.ConnectTimeout)
	}
}

func (d *dial) onTimer() {
	if d.conn.state == connDialling {
		d.conn.Closed(errNoDial)
		return
	}
	d.conn.Closed(errNoHello)
}

// Opened is the answer to a [Dial] that has succeeded. peer is the address of the other end, or "". If the
// result is false, the machine has given the dial up, and the driver resets the connection.
func (n *Conn) Opened(peer string, isSecure bool) bool {
	if n.state == connDead {
		return false
	}
	n.state = connGreeting
	n.isSecure = isSecure
	n.openedAt = n.m.now
	n.peer, _ = ParseAddress(peer) // the zero Address is the same as no other, and no loopback address
	n.endpoint.conn = n
	n.silence.start()
	n.hello.send()
	return true
}

// failed goes on to the next target, or ends the attempt with the reason for each.
func (d *dial) failed(reason error) {
	e := d.conn.endpoint
	if d.plan == nil || len(d.plan.Targets) == 1 || e.isStopped {
		e.attemptFailed(reason)
		return
	}
	failures := fmt.Errorf("at %s: %w", d.conn.Target(), reason)
	if d.failures != nil {
		failures = fmt.Errorf("%w, %w", d.failures, failures)
	}
	if d.isLast() {
		e.attemptFailed(failures)
		return
	}
	e.attempt = newConn(e)
	next := &e.attempt.dial
	next.plan = d.plan
	next.index = d.index + 1
	next.failures = failures
	next.begin()
}

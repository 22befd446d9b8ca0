package machine

// Call is the wait of one caller. The caller passes an empty Call to an input, and may read its result
// after the effect [Finish]. From then on the machine has no pointer to it.
type Call struct {
	Result
	// Waiter belongs to the driver.
	Waiter any

	operation operation // nil unless the call is under way
	failure   *Failure  // nil after a success
	// then is set for a call that the machine makes itself, and runs in place of the effect. It runs in the
	// middle of the operation that has ended, so it leaves further acquires to a timer.
	then func()

	acquire *acquire   // is kept for the next use of the Call
	link    link[Call] // among the callers of one release
}

// Result is how a call has ended.
type Result struct {
	Err    error
	Grant  *Grant
	Grants []*Grant // of [Machine.AcquireAll]
	Holder *Holder  // nil for a free key
	// IsNamed says that the answer with the Holder had the fields of SPEC.md 4.9.
	IsNamed bool
	// IsLate says that the client was closed, and has kept or opened its connections for this call.
	IsLate bool
}

// operation is what a call waits for.
type operation interface {
	// abandon finishes the call at once, because its caller does not wait any longer.
	abandon(call *Call, reason error)
}

// Reset makes a finished call empty.
func (c *Call) Reset() {
	c.Result = Result{}
	c.failure = nil
}

func (c *Call) isFinished() bool { return c.operation == nil }

// Abandon finishes a call with reason, unless it has finished. An acquire is undone, and a release goes on.
func (m *Machine) Abandon(call *Call, reason error) {
	if !call.isFinished() {
		call.operation.abandon(call, reason)
	}
}

// finish ends a call. failure is nil for a success.
func (m *Machine) finish(call *Call, failure *Failure) {
	call.operation = nil
	call.failure = failure
	if call.then != nil {
		call.then()
		return
	}
	if failure != nil {
		call.Err = m.errorOf(failure)
	}
	m.emit(Finish{call})
}

// delegate makes a call wait for a call of the machine's own, which its caller can abandon.
type delegate struct {
	m     *Machine
	inner Call
}

// delegate returns the inner call. When that has finished, then must finish call, or delegate it again.
func (m *Machine) delegate(call *Call, then func(inner *Call)) *Call {
	d := &delegate{m: m}
	d.inner.Waiter = call.Waiter
	d.inner.then = func() { then(&d.inner) }
	call.operation = d
	return &d.inner
}

func (d *delegate) abandon(call *Call, reason error) {
	d.m.Abandon(&d.inner, reason)
	d.m.Abandon(call, reason) // it may have been delegated again
}

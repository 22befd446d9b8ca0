package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/client/internal/driver"
	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/protocol"
)

// The errors of this package, to be matched with [errors.Is]. The errors that
// methods make are of type [*Error] and wrap one of these, a [*ServerError],
// [errors.ErrUnsupported], or the error of the context.
var (
	// ErrTimeout: the key was not granted within the limit on waiting.
	ErrTimeout error = machine.Reason("not granted within the limit on waiting")

	// ErrBusy matches an [ErrTimeout] for a key that others hold or wait for. It does not
	// match if no server has answered in time, which says nothing about the key.
	ErrBusy = errors.New("the key is busy")

	// ErrNotHeld: the server knows no such grant, or its lease has ended.
	ErrNotHeld error = machine.Reason("not held")

	// ErrLeaseLost: the lease ended, or may have ended, while the lock was
	// held. An error that wraps it matches ErrNotHeld too.
	ErrLeaseLost error = machine.NotHeld("lease lost")

	// ErrAlreadyResumed: another caller has the lock by [Client.Resume]. An error
	// that wraps it matches ErrNotHeld too.
	ErrAlreadyResumed error = machine.NotHeld("already resumed: another caller has this lock, probably because its job was delivered twice; " +
		"try again later, in case that caller has died")

	// ErrNotRecorded: the job of [Client.RunOnce] is done, but no server has confirmed
	// its record, so another machine may repeat it. The error also wraps the reason.
	ErrNotRecorded = errors.New("the job ran, but that is not recorded")

	// ErrReleased is the cause of a lock's context after its release.
	ErrReleased error = machine.Reason("released")

	// ErrDetached is the cause of a lock's context after [Lock.Detach].
	ErrDetached error = machine.Reason("detached")

	// ErrNoConnection: no server could be reached, none has accepted the secret, or the secret needs [TLS] or [Plaintext].
	// The message lists every address with its reason.
	ErrNoConnection error = machine.Reason("no connection to any server")

	// ErrNoActive: servers answered, but none of them serves at the moment
	// or knows one that does. The message lists every address with its reason.
	ErrNoActive error = machine.Reason("no active server known")

	// ErrUndelivered: no server confirmed a release, a [Client.Resume] or a [Client.Keep] within five
	// seconds, or a Resume within a longer [RetryFor]. It may have happened. The release of a [Lock] is still
	// sent until its lease ends, or the client is closed.
	ErrUndelivered error = machine.Reason("not confirmed by any server within 5 seconds")

	// ErrForbidden matches the [*ServerError] for a key or a request that the client's
	// account may not use.
	ErrForbidden = errors.New("forbidden for this account")

	// ErrOverQuota matches the [*ServerError] for an account that is at one of its limits.
	// A later try may succeed.
	ErrOverQuota = errors.New("over the account's quota")

	// ErrClosed: the client was closed.
	ErrClosed error = machine.Reason("client is closed")

	// ErrBadKey: the key is one that the protocol cannot carry.
	ErrBadKey = errors.New("bad key: a key is 1 to 255 bytes, each above 0x20 and not 0x7F, and not the single byte \"?\"; KeyOf makes one from any text")

	// ErrTooManyCalls: 100,000 calls of this client are waiting already.
	ErrTooManyCalls error = machine.Reason("100,000 calls are waiting in this client, which is its limit: make fewer at once")

	// ErrInvalid: an argument or an option is outside what is allowed.
	ErrInvalid error = machine.Reason("invalid argument")
)

// Outcome tells what became of a request. See [OutcomeOf].
type Outcome uint8

const (
	// MayHaveHappened: the request may have taken effect; nobody can say.
	MayHaveHappened Outcome = iota

	// DidNotHappen: the request definitely changed nothing.
	DidNotHappen

	// Happened: the request took effect.
	Happened
)

// String returns the outcome in words.
func (o Outcome) String() string {
	switch o {
	case DidNotHappen:
		return "did not happen"
	case Happened:
		return "happened"
	}
	return "may have happened"
}

// OutcomeOf tells what became of the call that returned err:
//
//   - [Happened] for nil;
//   - what the [*Error] says that err is or wraps;
//   - [MayHaveHappened] for any other error, as nothing is known about it.
//
// For an acquire that [MayHaveHappened] the caller does not hold the lock: a
// grant that was made all the same is given back in the background, or ends
// with its lease.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Happened
	}
	var e *Error
	if errors.As(err, &e) {
		return e.Outcome
	}
	return MayHaveHappened
}

// Error is the error that methods of [Client] and [Lock] return.
type Error struct {
	// Op is what was tried: "dial", "acquire", "release", "keep", "holder",
	// "lead", "once", "resume".
	Op string

	// Key is the key it was tried on, if any.
	Key string

	// Outcome tells whether it happened all the same.
	Outcome Outcome

	// Err is the reason, to be matched with [errors.Is] and [errors.As].
	Err error

	// Unserved is set with an [ErrTimeout] if nothing tells that a server had
	// the acquire in line when the limit ended: none could be reached, none of
	// them served, or the one that was asked did not answer, as one that hangs
	// or keeps requests until it knows who serves. So it says nothing about
	// who holds the key.
	Unserved bool

	// Addrs says what each address was tried for and answered, where that
	// explains the error: always with [ErrNoConnection], [ErrNoActive] and
	// Unserved, and with a [Lock.Keep] that its context has ended.
	Addrs []AddrError

	// Held is set with an [ErrTimeout] if the server has told of the key's holder.
	// By, HeldFor and Waiting are then as in [Holder].
	Held    bool
	By      string
	HeldFor time.Duration
	Waiting int

	// The message names these durations unless they are 0. They can't be in Err, which programs compare with ==.
	lostLease   time.Duration // the length of a lease that has run out (SPEC.md 13.33)
	resumeLimit time.Duration // how long a resume has asked in vain (SPEC.md 13.22)
}

// AddrError is one server's part in an [Error].
type AddrError struct {
	Addr   string
	Reason string

	// Err is what the last try to connect ended with, if that is the reason:
	// a [*ServerError] in it is the answer to the hello, as to a wrong secret,
	// or why the server closed the connection, as to a client without TLS or
	// to one over a limit of connections.
	Err error
}

func (a AddrError) refusesSecret() bool { return isUnauthorized(a.Err) }

func isUnauthorized(err error) bool {
	e, found := errors.AsType[*ServerError](err)
	return found && e.Code == protocol.CodeUnauthorized
}

// Error returns the whole reason on one line.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString("stile: ")
	b.WriteString(e.Op)
	if e.Key != "" {
		fmt.Fprintf(&b, " %q", e.Key)
	}
	b.WriteString(": ")
	b.WriteString(e.reason())
	if errors.Is(e.Err, ErrNoConnection) && slices.ContainsFunc(e.Addrs, AddrError.refusesSecret) {
		b.WriteString(": the secret is missing or wrong")
	}
	if e.lostLease > 0 {
		fmt.Fprintf(&b, " (the lease was %v)", e.lostLease)
	}
	if e.Held {
		b.WriteString(": " + protocol.Holding{By: e.By, HeldFor: e.HeldFor, Waiting: e.Waiting}.String())
	}
	for i, a := range e.Addrs {
		if i == 0 {
			b.WriteString(" (")
		} else {
			b.WriteString("; ")
		}
		b.WriteString(a.Addr + ": " + a.Reason)
	}
	if len(e.Addrs) > 0 {
		b.WriteByte(')')
	}
	if e.Outcome == MayHaveHappened && !errors.Is(e.Err, ErrTimeout) {
		b.WriteString("; it may have happened")
	}
	return b.String()
}

// reason is the text of Err, with the time for which a resume has really asked.
func (e *Error) reason() string {
	if e.resumeLimit == 0 {
		return e.Err.Error()
	}
	return strings.Replace(e.Err.Error(), "within 5 seconds", fmt.Sprintf("within %g seconds", e.resumeLimit.Seconds()), 1)
}

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Err }

// Is matches [ErrBusy].
func (e *Error) Is(target error) bool {
	return target == ErrBusy && errors.Is(e.Err, ErrTimeout) && !e.Unserved
}

// ServerError is an error that a server answered with.
type ServerError struct {
	// Code is the code of the registry, [protocol.CodeUnknown] for one that
	// this version does not know. Compare this, never the text.
	Code protocol.Code

	// Name is the code as it stood on the wire.
	Name string

	// Text is for people and may be empty. It is as it stood on the wire:
	// escape it before a terminal sees it, or show Error.
	Text string
}

// Error returns the code's name and the text, in a form that a terminal can
// show.
func (e *ServerError) Error() string {
	if e.Text == "" {
		return "server answered " + machine.Shown(e.Name)
	}
	return "server answered " + machine.Shown(e.Name) + ": " + machine.Shown(e.Text)
}

// Is matches [ErrForbidden] and [ErrOverQuota] to their codes.
func (e *ServerError) Is(target error) bool {
	return target == ErrForbidden && e.Code == protocol.CodeForbidden || target == ErrOverQuota && e.Code == protocol.CodeOverQuota
}

func newServerError(a *protocol.Answer) error {
	return &ServerError{Code: a.Code, Name: string(a.CodeName), Text: string(a.Text)}
}

func newError(f *machine.Failure) error {
	e := &Error{Op: f.Op, Key: f.Key, Outcome: Outcome(f.Outcome), Err: f.Reason, Unserved: f.Unserved, Addrs: addrErrorsOf(f.Addrs)}
	e.lostLease = f.LostLease
	if f.Holding != nil {
		e.Held = true
		e.By = f.Holding.By
		e.HeldFor = f.Holding.HeldFor
		e.Waiting = f.Holding.Waiting
	}
	return e
}

func addrErrorsOf(all []machine.AddrError) []AddrError {
	var converted []AddrError
	for _, a := range all {
		converted = append(converted, AddrError(a))
	}
	return converted
}

// notDone returns the error of a call for which nothing was sent. It copies the key, because the error outlives the call.
func notDone(op, key string, reason error) error {
	return &Error{Op: op, Key: strings.Clone(key), Outcome: DidNotHappen, Err: reason}
}

// renamed makes the error of one step of a call that of the call.
func renamed(err error, op, key string) error {
	e := err.(*Error)
	e.Op = op
	e.Key = key
	return e
}

// isUnserved reports whether a call has failed because no server has served it.
func isUnserved(err error) bool {
	e, isOurs := errors.AsType[*Error](err)
	return isOurs && e.Unserved || errors.Is(err, ErrNoConnection) || errors.Is(err, ErrNoActive)
}

// lasting reports whether no later try can mend err.
func lasting(err error) bool {
	return errors.Is(err, ErrClosed) || errors.Is(err, ErrBadKey) || errors.Is(err, ErrInvalid) ||
		errors.Is(err, ErrForbidden) || errors.Is(err, errors.ErrUnsupported) || needsTLS(err)
}

// needsTLS reports whether the client has refused every address, because it has neither [TLS] nor [Plaintext].
func needsTLS(err error) bool {
	e, found := errors.AsType[*Error](err)
	isAllowed := func(a AddrError) bool { return !errors.Is(a.Err, machine.ErrNeedsTLS) }
	return found && len(e.Addrs) > 0 && !slices.ContainsFunc(e.Addrs, isAllowed)
}

// joined leaves an error as it is if the other is nil.
func joined(a, b error) error {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return errors.Join(a, b)
}

// contextError returns nil while ctx has not ended.
func contextError(ctx context.Context) error { return driver.ContextError(ctx) }

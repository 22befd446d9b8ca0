package machine

import (
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
)

// The reasons for which the machine fails a call. Package client exports and explains them. It repeats their texts,
// so that its documentation shows them, and equal texts make equal errors.
var (
	ErrTimeout        = error(Reason("not granted within the limit on waiting"))
	ErrNotHeld        = error(Reason("not held"))
	ErrLeaseLost      = error(NotHeld("lease lost"))
	ErrAlreadyResumed = error(NotHeld("already resumed: another caller has this lock, probably because its job was delivered twice; " +
		"try again later, in case that caller has died"))
	ErrReleased     = error(Reason("released"))
	ErrDetached     = error(Reason("detached"))
	ErrNoConnection = error(Reason("no connection to any server"))
	ErrNoActive     = error(Reason("no active server known"))
	ErrUndelivered  = error(Reason("not confirmed by any server within 5 seconds"))
	ErrClosed       = error(Reason("client is closed"))
	ErrTooManyCalls = error(Reason("100,000 calls are waiting in this client, which is its limit: make fewer at once"))
	ErrInvalid      = error(Reason("invalid argument"))
)

var (
	errNoShares = fmt.Errorf("%w: the servers know only locks, not shares: upgrade them", errors.ErrUnsupported)
	errNoValues = fmt.Errorf("%w: the servers keep no values, and don't tell who holds a key: upgrade all of them", errors.ErrUnsupported)
	errNoKeep   = fmt.Errorf("%w: the server does not speak keep", errors.ErrUnsupported)
)

// ErrNeedsTLS is the reason for an address that is refused (SPEC.md 13.35).
var ErrNeedsTLS = errors.New("the secret is not sent beyond loopback without TLS: use TLS, or on a trusted network set the option plaintext (STILE_PLAINTEXT)")

var errSpeaksHTTP = errors.New("reset: the server speaks HTTP, like a node's admin port: use the node's client port, which is 5625 by default")

// Reason is an error that is nothing but its text.
type Reason string

func (r Reason) Error() string { return string(r) }

// NotHeld is a kind of ErrNotHeld.
type NotHeld string

func (e NotHeld) Error() string { return string(e) }

// Is matches ErrNotHeld.
func (NotHeld) Is(target error) bool { return target == ErrNotHeld }

// Outcome tells what became of a request (SPEC.md 13.14).
type Outcome uint8

// The outcomes have the same numbers as those of package client.
const (
	MayHaveHappened Outcome = iota
	DidNotHappen
	Happened
)

func outcomeOfCode(code protocol.Code) Outcome {
	if code.NoEffect() {
		return DidNotHappen
	}
	return MayHaveHappened
}

// Failure is why a call has failed. Its fields are those of client.Error.
type Failure struct {
	Op, Key  string
	Outcome  Outcome
	Reason   error
	Unserved bool
	Addrs    []AddrError
	Holding  *protocol.Holding // nil unless the server has told of the holder
	// LostLease is the length of the lease, if that has run out.
	LostLease time.Duration

	err error // the result of Settings.NewError
}

// AddrError is one server's part in a Failure.
type AddrError struct {
	Addr   string
	Reason string
	Err    error
}

// errorOf returns the error that users see. It is the same one each time.
func (m *Machine) errorOf(f *Failure) error {
	if f.err != nil {
		return f.err
	}
	shown := *f
	r, isRefusal := f.Reason.(*refusal)
	if isRefusal {
		shown.Reason = r.err
	}
	f.err = m.settings.NewError(&shown)
	return f.err
}

// refusal is an error that a server has answered, with its code beside the error of the API.
type refusal struct {
	err  error
	code protocol.Code
}

func (r *refusal) Error() string { return r.err.Error() }
func (r *refusal) Unwrap() error { return r.err }

func (m *Machine) refusalOf(ans *answer) *refusal {
	return &refusal{m.settings.NewServerError(&ans.Answer), ans.Code}
}

func hasRefusal(err error) bool {
	_, found := errors.AsType[*refusal](err)
	return found
}

func isUnauthorized(err error) bool {
	r, found := errors.AsType[*refusal](err)
	return found && r.code == protocol.CodeUnauthorized
}

// maxShown is how many bytes of a server's text an error shows.
const maxShown = 256

// Shown returns a server's text for people. It cuts a long text, and escapes what is not UTF-8 or could
// move a cursor.
func Shown(text string) string {
	isCut := len(text) > maxShown
	if isCut {
		end := maxShown
		for end > maxShown-utf8.UTFMax && !utf8.RuneStart(text[end]) {
			end--
		}
		text = text[:end]
	}
	for _, r := range text {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			text = strconv.Quote(text)
			break
		}
	}
	if isCut {
		text += "…"
	}
	return text
}

package fence

import (
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

// Grant is a key with its fencing token. A *client.Lock is a Grant. [NewGrant],
// [NewShare] and [ParseGrant] make one from values that another process sent.
type Grant interface {
	Key() string
	Token() uint64
	Shared() bool // others may hold the key at the same time
}

// Keyed is a key with its fencing token, which is all that guards require. It
// stands for a lock, unless it is a [Grant] that is shared.
type Keyed interface {
	Key() string
	Token() uint64
}

// GrantOf returns k if it is a [Grant], and otherwise the lock with its key and
// token. The result is nil if k is nil or a nil pointer that is no Grant.
func GrantOf(k Keyed) Grant {
	if g, ok := k.(Grant); ok || isNil(k) {
		return g
	}
	return NewGrant(k.Key(), k.Token())
}

func isNil(k Keyed) bool {
	v := reflect.ValueOf(k)
	return k == nil || v.Kind() == reflect.Pointer && v.IsNil()
}

type grant struct {
	key    string
	token  uint64
	shared bool
}

func (g grant) Key() string   { return g.key }
func (g grant) Token() uint64 { return g.token }
func (g grant) Shared() bool  { return g.shared }

// NewGrant makes a Grant from the key and the token of one lock.
func NewGrant(key string, token uint64) Grant { return grant{strings.Clone(key), token, false} }

// NewShare is [NewGrant] for a key that others may hold at the same time, as with
// client.Share, client.Shared, or `stile lock --share`.
func NewShare(key string, token uint64) Grant { return grant{strings.Clone(key), token, true} }

// ErrInvalid reports a nil grant, the token 0, or a key that the protocol can't
// carry.
var ErrInvalid = errors.New("no grant")

// Validate returns an error that wraps [ErrInvalid] if g can't be a grant. Every
// guard calls it first.
func Validate(g Keyed) error {
	// A nil lock comes from a failed acquire whose error was ignored.
	if isNil(g) {
		return fmt.Errorf("%w: it is nil: was the lock acquired?", ErrInvalid)
	}
	if g.Token() == 0 {
		return fmt.Errorf("%w: a token is 1 or more, and that of %q is 0", ErrInvalid, g.Key())
	}
	if !protocol.ValidKey([]byte(g.Key())) {
		return fmt.Errorf("%w: a key is 1 to 255 bytes without spaces and control characters, not %q", ErrInvalid, g.Key())
	}
	return nil
}

// FormatGrant returns the grant as text, to hand it to another process: the
// token in decimal digits, a space, and the key, percent-encoded; for a share,
// also a space and "shared". It is ASCII, whatever the key is.
func FormatGrant(g Keyed) string {
	escaped := strings.ReplaceAll(url.QueryEscape(g.Key()), "+", "%20")
	text := strconv.FormatUint(g.Token(), 10) + " " + escaped
	if GrantOf(g).Shared() {
		text += ofShares
	}
	return text
}

const ofShares = " shared"

// ParseGrant reads what [FormatGrant] wrote. Its errors wrap [ErrInvalid].
func ParseGrant(text string) (Grant, error) {
	digits, escaped, ok := strings.Cut(text, " ")
	escaped, shared := strings.CutSuffix(escaped, ofShares)
	if !ok {
		return nil, fmt.Errorf("%w: want a token, a space and a percent-encoded key, not %q", ErrInvalid, text)
	}
	token, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%w: %q is not a number from 1 to 2^64-1, in %q", ErrInvalid, digits, text)
	}
	key, err := url.PathUnescape(escaped)
	if err != nil {
		return nil, fmt.Errorf("%w: %q is not percent-encoded, in %q", ErrInvalid, escaped, text)
	}
	g := grant{strings.Clone(key), token, shared}
	if err := Validate(g); err != nil {
		return nil, err
	}
	return g, nil
}

// ErrStale is matched by every refusal of a token that is lower than the
// greatest one seen.
var ErrStale = errors.New("stale token")

// StaleError reports that a guard refused Token, because it has seen the greater
// token Seen.
type StaleError struct {
	Key         string
	Token, Seen uint64

	// Forgotten means that a [Guard] has no record of the key. Seen is then the
	// greatest token of all evicted keys.
	Forgotten bool
}

// Error names both tokens.
func (e *StaleError) Error() string {
	if e.Forgotten {
		return fmt.Sprintf("stale token %d for %q: it may be older than what was forgotten, up to %d; acquire the key again", e.Token, e.Key, e.Seen)
	}
	return fmt.Sprintf("stale token %d for %q: %d was seen", e.Token, e.Key, e.Seen)
}

// Is reports whether target is [ErrStale].
func (e *StaleError) Is(target error) bool { return target == ErrStale }

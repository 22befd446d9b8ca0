package httplocks

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/protocol"
)

// params are those of a request, checked. What was not given is zero.
type params struct {
	key               []byte
	name              string
	wait, lease, poll time.Duration
	token             uint64 // or after
	hasToken          bool
	share             uint16 // as in protocol.Request
	value             []byte // escaped
	idempotencyKey    []byte
}

// parse reads key, name and the parameters with these names from the query and the body. p has the key of
// the path, if that has one.
func (p *params) parse(names []string, query string, header http.Header, body []byte) *problem {
	given, err := url.ParseQuery(query)
	if err != nil {
		return problemOf(protocol.CodeBadRequest, "the query can't be read: "+err.Error())
	}
	err = addBody(given, header.Get("Content-Type"), body)
	if errors.Is(err, errMediaType) {
		return newProblem(http.StatusUnsupportedMediaType, protocol.CodeBadRequest, err.Error())
	}
	if err == nil {
		err = p.setAll(given, append([]string{"key", "name"}, names...))
	}
	if err == nil && !protocol.ValidKey(p.key) {
		return problemOf(protocol.CodeBadKey, fmt.Sprintf(
			"%.300q is no key: want the parameter key with 1 to %d bytes after percent-decoding, without spaces and control characters, "+
				"and not a single question mark; `stile key-of` makes a key from any text", p.key, protocol.MaxKey))
	}
	namesAnAcquire := slices.Contains(names, "share")
	if err == nil && namesAnAcquire {
		p.idempotencyKey, err = parseIdempotencyKey(header.Values("Idempotency-Key"))
	}
	if err == nil {
		err = p.checkTogether(names)
	}
	if err != nil {
		return problemOf(protocol.CodeBadRequest, err.Error())
	}
	return nil
}

func (p *params) setAll(given url.Values, names []string) error {
	for _, name := range names {
		if !given.Has(name) {
			continue
		}
		if times := len(given[name]); times > 1 {
			return fmt.Errorf("%s is given %d times", name, times)
		}
		want := p.set(name, given.Get(name))
		if want != "" {
			return fmt.Errorf("%s is %.64q: want %s", name, given.Get(name), want)
		}
	}
	for name := range given {
		if !slices.Contains(names, name) {
			return fmt.Errorf("this method has no parameter %.64q: want %s", name, strings.Join(names, ", "))
		}
	}
	return nil
}

func (p *params) checkTogether(names []string) error {
	isRenewal := slices.Contains(names, "token") && slices.Contains(names, "lease")
	switch {
	case slices.Contains(names, "token") && !p.hasToken:
		return errors.New("token is missing: give the one that POST has returned")
	case isRenewal && p.lease == 0: // the default would cut a long lease short, and no node knows the length that was granted
		return errors.New("lease is missing: give the seconds for which to renew, the same as in the POST")
	case slices.Contains(names, "after") && !p.hasToken && p.wait > 0:
		return errors.New("wait needs after: the token of the holder that you know of, or 0 to wait until the key has one")
	case p.polls() && p.idempotencyKey == nil:
		return errors.New("poll needs the header Idempotency-Key, by which the next request finds its place in the queue")
	case slices.Equal(names, withdrawal.params) && p.idempotencyKey == nil:
		return errors.New("the header Idempotency-Key is missing: give that of the POST to cancel")
	}
	return nil
}

// polls reports whether the response is due before the wait is over.
func (p *params) polls() bool { return p.poll > 0 && p.poll < p.wait }

var decimalNumber = regexp.MustCompile(`^-?\d+(\.\d+)?([eE][-+]?\d+)?$`)

// set sets a parameter. It returns what is wanted instead, or "".
func (p *params) set(name, text string) (want string) {
	number := math.NaN()
	if decimalNumber.MatchString(text) {
		number, _ = strconv.ParseFloat(text, 64)
	}
	// Programs compute 0.1 + 0.2, which must not become a millisecond more.
	duration := time.Duration(math.Ceil(number*1000-1e-3)) * time.Millisecond
	const most = 999_999_999
	switch name {
	case "key":
		if len(p.key) > 0 && string(p.key) != text {
			return fmt.Sprintf("it only here or only in the path, which has %.300q", p.key)
		}
		p.key = []byte(text)
	case "name":
		p.name = strings.ToValidUTF8(text[:min(len(text), protocol.MaxName)], "") // as clients cut theirs (SPEC.md 13.1)
		if !protocol.ValidName([]byte(p.name)) || utf8.RuneCountInString(text) > protocol.MaxName {
			return fmt.Sprintf("1 to %d characters without spaces and control characters, like backup@db1:417", protocol.MaxName)
		}
	case "poll":
		p.poll = duration
		if !(number >= 1 && number <= most) {
			return "seconds, like 5, from 1 to 999999999"
		}
	case "wait":
		p.wait = duration
		if !(number >= 0 && number <= most) {
			return "seconds, like 10 or 0.5, from 0 to 999999999"
		}
	case "lease":
		p.lease = duration
		if !(number >= 0.001 && number <= most) {
			return "seconds, like 30 or 0.5, from 0.001 to 999999999; a POST may leave it out for the default"
		}
	case "share":
		if !(number >= 0 && number <= protocol.MaxShare) || number != math.Trunc(number) {
			return "how many may hold the key together, 1 to 9999, or 0 for any number"
		}
		p.share = uint16(number)
		if p.share == 0 {
			p.share = protocol.AnyShare
		}
	case "value":
		p.value = protocol.AppendEscaped(nil, text)
		if len(text) > protocol.MaxValue {
			return fmt.Sprintf("at most %d bytes, not %d", protocol.MaxValue, len(text))
		}
	default:
		token, err := strconv.ParseUint(text, 10, 64)
		p.token, p.hasToken = token, true
		canonical := err == nil && strconv.FormatUint(token, 10) == text
		zeroToken := token == 0 && name == "token" // after may be 0
		if !canonical || zeroToken {
			return "the digits of a token, exactly as the server has sent them"
		}
	}
	return ""
}

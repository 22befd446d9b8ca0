package httplocks

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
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

const (
	maxBody           = 4 << 10
	maxIdempotencyKey = 255
)

// params are those of a request, checked. What was not given is zero.
type params struct {
	wait, lease time.Duration
	token       uint64 // or after
	hasToken    bool
	share       uint16 // as in protocol.Request
	value       []byte // escaped
	nonce       []byte
}

// readParams reads the parameters with these names from the query and the body.
func readParams(w http.ResponseWriter, r *http.Request, key []byte, names []string) (params, *problem) {
	if !protocol.ValidKey(key) {
		return params{}, problemOf(protocol.CodeBadKey, fmt.Sprintf(
			"%.300q is no key: want 1 to %d bytes after percent-decoding, without spaces and control characters, and not a single question mark; "+
				"`stile key-of` makes a key from any text", key, protocol.MaxKey))
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if errors.As(err, new(*http.MaxBytesError)) {
		return params{}, newProblem(http.StatusRequestEntityTooLarge, protocol.CodeBadRequest, fmt.Sprintf("the body has more than %d bytes", maxBody))
	} else if err != nil {
		return params{}, newProblem(http.StatusRequestTimeout, protocol.CodeBadRequest, fmt.Sprintf("the body did not arrive whole within %v", readFor))
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // or it would end a wait
	p, err := parseParams(r.URL.RawQuery, r.Header.Get("Content-Type"), body, names)
	if err == nil && r.Method == http.MethodPost {
		p.nonce, err = nonceOf(r.Header.Values("Idempotency-Key"), p.share)
	}
	if err != nil {
		return params{}, problemOf(protocol.CodeBadRequest, err.Error())
	}
	return p, nil
}

func parseParams(query, contentType string, body []byte, names []string) (p params, err error) {
	given, err := url.ParseQuery(query)
	if err != nil {
		return p, fmt.Errorf("the query can't be read: %w", err)
	}
	if err := addBody(given, contentType, body); err != nil {
		return p, err
	}
	for name, values := range given {
		if !slices.Contains(names, name) {
			return p, fmt.Errorf("this method has no parameter %.64q: want %s", name, strings.Join(names, ", "))
		}
		if len(values) > 1 {
			return p, fmt.Errorf("%s is given %d times", name, len(values))
		}
	}
	for _, name := range names {
		if !given.Has(name) {
			continue
		}
		if want := p.set(name, given.Get(name)); want != "" {
			return p, fmt.Errorf("%s is %.64q: want %s", name, given.Get(name), want)
		}
	}
	switch {
	case slices.Contains(names, "token") && !p.hasToken:
		return p, errors.New("token is missing: give the one that POST has returned")
	case slices.Contains(names, "after") && !p.hasToken && p.wait > 0:
		return p, errors.New("wait needs after: the token of the holder that you know of, or 0 to wait until the key has one")
	}
	return p, nil
}

// addBody adds the parameters of a form or a JSON object.
func addBody(given url.Values, contentType string, body []byte) error {
	media, _, _ := mime.ParseMediaType(contentType)
	text := bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\uFEFF")))
	switch {
	case len(text) == 0:
		return nil
	case media == "application/json" || text[0] == '{': // curl -d calls everything a form
		return addJSON(given, text)
	case media != "application/x-www-form-urlencoded":
		return fmt.Errorf("the body has the type %.64q: want application/json or application/x-www-form-urlencoded", contentType)
	}
	form, err := url.ParseQuery(string(text))
	if err != nil {
		return fmt.Errorf("the form can't be read: %w", err)
	}
	for name, values := range form {
		given[name] = append(given[name], values...)
	}
	return nil
}

func addJSON(given url.Values, text []byte) error {
	if text[0] != '{' || !json.Valid(text) || !utf8.Valid(text) {
		return errors.New(`the body is no JSON object in UTF-8: want one like {"lease": 30}`)
	}
	dec := json.NewDecoder(bytes.NewReader(text)) // a map would hide a name that is there twice
	dec.UseNumber()
	for _, err := dec.Token(); err == nil && dec.More(); {
		token, _ := dec.Token()
		name, _ := token.(string)
		var value any
		err = dec.Decode(&value)
		number, isNumber := value.(json.Number)
		word, isText := value.(string)
		switch wantText := name == "token" || name == "after" || name == "value"; {
		case wantText && isNumber && name != "value":
			return fmt.Errorf("%s must be a JSON string, not %.64s; a token as a number may have been rounded", name, number)
		case wantText && !isText:
			return fmt.Errorf("%s must be a JSON string: put it in quotes", name)
		case !isText && !isNumber, !wantText && isText:
			return fmt.Errorf("%.64q must be a JSON number, if it is a parameter", name)
		}
		given.Add(name, word+number.String())
	}
	return nil
}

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
	case "wait":
		if p.wait = duration; !(number >= 0 && number <= most) {
			return "seconds, like 10 or 0.5, from 0 to 999999999"
		}
	case "lease":
		if p.lease = duration; !(number >= 0.001 && number <= most) {
			return "seconds, like 30 or 0.5, from 0.001 to 999999999; leave it out for the default"
		}
	case "share":
		if !(number >= 0 && number <= protocol.MaxShare) || number != math.Trunc(number) {
			return "how many may hold the key together, 1 to 9999, or 0 for any number"
		}
		if p.share = uint16(number); p.share == 0 {
			p.share = protocol.AnyShare
		}
	case "value":
		if p.value = protocol.AppendEscaped(nil, text); len(text) > protocol.MaxValue {
			return fmt.Sprintf("at most %d bytes, not %d", protocol.MaxValue, len(text))
		}
	default:
		token, err := strconv.ParseUint(text, 10, 64)
		if p.token, p.hasToken = token, true; err != nil || token == 0 && name == "token" || strconv.FormatUint(token, 10) != text {
			return "the digits of a token, exactly as the server has sent them"
		}
	}
	return ""
}

// nonceOf returns the nonce for the header Idempotency-Key: itself if it is one, else a hash. A
// UUID is too long for the line protocol. Each share has its own nonces, or a writer could be
// answered with the grant of a reader.
func nonceOf(header []string, share uint16) ([]byte, error) {
	if len(header) == 0 {
		return nil, nil
	}
	key := []byte(header[0])
	if last := len(key) - 1; last > 1 && key[0] == '"' && key[last] == '"' {
		key = key[1:last]
	}
	if len(header) > 1 || len(key) == 0 || len(key) > maxIdempotencyKey {
		return nil, fmt.Errorf("want one Idempotency-Key of 1 to %d bytes, such as a random UUID", maxIdempotencyKey)
	}
	if share > 1 {
		key = fmt.Appendf(nil, "%d\n%s", share, key) // no header has a line break
	} else if protocol.ValidNonce(key) {
		return key, nil
	}
	sum := sha256.Sum256(key)
	return base64.RawURLEncoding.AppendEncode(nil, sum[:24]), nil
}

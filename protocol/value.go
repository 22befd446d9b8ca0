package protocol

import "time"

// MaxValue is the longest value of a grant, in bytes before they are escaped (SPEC.md 2.9).
const MaxValue = 255

// The ops of the profile value, each also the op of its good answer.
const (
	OpWho    Op = 'W'
	OpFinish Op = 'F'
)

const (
	valueMark = '='
	escape    = '~'
	flipped   = 0x40 // the bit that differs in the byte after escape
)

func needsEscape(c byte) bool { return c <= 0x20 || c == 0x7F || c == escape }

// AppendEscaped appends the bytes of a value in the form that [Request] and [Answer] have.
func AppendEscaped[T string | []byte](dst []byte, value T) []byte {
	for i := range len(value) {
		if c := value[i]; needsEscape(c) {
			dst = append(dst, escape, c^flipped)
		} else {
			dst = append(dst, c)
		}
	}
	return dst
}

// AppendUnescaped appends the bytes that the Value of a parsed [Request] or [Answer] stands for.
func AppendUnescaped(dst, escaped []byte) []byte {
	for i := 0; i < len(escaped); i++ {
		c := escaped[i]
		if c == escape && i+1 < len(escaped) {
			i++
			c = escaped[i] ^ flipped
		}
		dst = append(dst, c)
	}
	return dst
}

func isValue(field []byte) bool { return len(field) > 0 && field[0] == valueMark }

// parseValue reads "=" and an escaped value. Each value has one form.
func parseValue(field []byte) (escaped []byte, ok bool) {
	if !isValue(field) || !plain(field) {
		return nil, false
	}
	escaped = field[1:]
	n := 0
	for i := 0; i < len(escaped); i, n = i+1, n+1 {
		if escaped[i] == escape {
			if i++; i == len(escaped) || !needsEscape(escaped[i]^flipped) {
				return nil, false
			}
		}
	}
	return escaped, n >= 1 && n <= MaxValue
}

// withValue adds the field of an escaped value, unless that is empty, to the line at the end of dst.
func withValue(dst, escaped []byte) []byte {
	if len(escaped) == 0 {
		return dst
	}
	dst[len(dst)-1] = ' '
	return append(append(append(dst, valueMark), escaped...), '\n')
}

func (r *Request) whoFields(b []byte) (ok bool) {
	token, rest, more := cut(b)
	if r.Token, ok = decimal(token, 1<<64-1); !ok || !more {
		return false
	}
	r.Wait, ok = parseWait(rest)
	return ok
}

func (r *Request) finishFields(b []byte) (ok bool) {
	token, rest, _ := cut(b)
	lease, value, _ := cut(rest)
	if r.Token, ok = parseToken(token); !ok {
		return false
	}
	if r.Lease, ok = parseSeconds(lease); !ok {
		return false
	}
	r.Value, ok = parseValue(value)
	return ok
}

func (a *Answer) holderFields(b []byte) (ok bool) {
	if !a.grantFields(b) {
		return false
	}
	_, rest, _ := cut(b)
	_, rest, _ = cut(rest)
	holders, rest, _ := cut(rest)
	n, ok := decimal(holders, maxHolders)
	if a.Holders = int(n); !ok || n == 0 {
		return false
	}
	if value, _, _ := cut(rest); isValue(value) {
		a.Value, ok = parseValue(value)
	}
	return ok
}

const maxHolders = 999_999_999

// AppendWho appends the request `W key token wait`, which is answered when the oldest holder
// is another than token (0: none) or the wait is over. With 0 and [NoQueue] it is `W key`.
func AppendWho(dst, key []byte, token uint64, wait time.Duration) []byte {
	dst = appendKey(dst, OpWho, key)
	if token != 0 || wait >= 0 {
		dst = AppendWait(append(appendUint(append(dst, ' '), token), ' '), wait)
	}
	return append(dst, '\n')
}

// AppendHolder appends the answer `W key token lease holders [=value]`. The value is escaped.
func AppendHolder(dst, key []byte, token uint64, lease time.Duration, holders int, escaped []byte) []byte {
	dst = appendTokenLease(dst, OpWho, key, token, lease)
	dst[len(dst)-1] = ' '
	return withValue(append(appendUint(dst, uint64(holders)), '\n'), escaped)
}

// AppendFinish appends the request `F key token lease =value`, or without a value its good
// answer. The value is escaped.
func AppendFinish(dst, key []byte, token uint64, lease time.Duration, escaped []byte) []byte {
	return withValue(appendTokenLease(dst, OpFinish, key, token, lease), escaped)
}

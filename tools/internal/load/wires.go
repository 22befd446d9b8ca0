package load

import (
	"fmt"
	"strconv"

	"github.com/stile-lock/stile/protocol"
)

// Wire is a protocol: [Stile], [Echo], [Redis] or [Valkey].
type Wire interface {
	// Greet prepares a new connection.
	Greet(*Conn) error

	appendRequest(out []byte, op protocol.Op, s *slot) []byte
	// parse translates a line into an answer of Stile. Its only error code is not-held.
	parse(line []byte, a *protocol.Answer) error
	// cancels is false if an unwanted acquire must wait for its grant, and release that.
	cancels() bool
}

// opBusy answers an acquire of a held key, where the server has no queue.
const opBusy protocol.Op = '-'

var errUnexpected = fmt.Errorf("%w: nothing was asked that it could answer", ErrWrong)

// Stile is the protocol of SPEC.md.
type Stile struct {
	Nonces bool // as the official clients send them
	Secret string
}

// Greet implements Wire.
func (w Stile) Greet(c *Conn) error {
	if !w.Nonces && w.Secret == "" {
		return nil
	}
	c.Out = protocol.AppendHello(c.Out, []byte("stile-bench"), []byte(w.Secret))
	a, err := c.Answer()
	if err != nil {
		return fmt.Errorf("hello: %w", err)
	}
	if w.Nonces && !a.HasProfile("resume") {
		return fmt.Errorf("the server at %s takes no nonces: use --driver raw", c.RemoteAddr())
	}
	return nil
}

func (w Stile) cancels() bool { return w.Nonces }

func (w Stile) appendRequest(out []byte, op protocol.Op, s *slot) []byte {
	switch {
	case op == protocol.OpRelease:
		return protocol.AppendRelease(out, s.key[:], s.token)
	case op == protocol.OpCancel:
		return protocol.AppendCancel(out, s.key[:], s.nonce[:])
	case w.Nonces:
		return protocol.AppendAcquire(out, s.key[:], 0, s.lease, s.nonce[:], 0)
	}
	return protocol.AppendAcquire(out, s.key[:], 0, s.lease, nil, 0)
}

func (Stile) parse(line []byte, a *protocol.Answer) error { return parseAnswer(line, a) }

func parseAnswer(line []byte, a *protocol.Answer) error {
	if err := protocol.ParseAnswer(line, a); err != nil {
		return fmt.Errorf("%w: %w", ErrWrong, err)
	}
	if a.Op == protocol.OpMoved {
		return fmt.Errorf("%w: another node is active: use its address, %s", ErrRefused, a.Addr)
	}
	if a.Op != protocol.OpError || a.For == protocol.OpRelease && a.Code == protocol.CodeNotHeld {
		return nil
	}
	switch a.Code {
	case protocol.CodeQueueFull, protocol.CodeNoRoom, protocol.CodeLimit, protocol.CodeUnauthorized, protocol.CodeNoActive, protocol.CodeStopping,
		protocol.CodeForbidden, protocol.CodeOverQuota:
		return fmt.Errorf("%w: %s", ErrRefused, a.Code.Meaning())
	}
	return errUnexpected
}

// Echo sends Stile's requests to an echo server. It is for plans without contention.
type Echo struct{ Stile }

// echoToken is as long as a real token.
const echoToken = 257698037760000001

func (w Echo) appendRequest(out []byte, op protocol.Op, s *slot) []byte {
	if op == protocol.OpRelease {
		return protocol.AppendRelease(out, s.key[:], echoToken)
	}
	return w.Stile.appendRequest(out, op, s)
}

func (Echo) parse(line []byte, a *protocol.Answer) error {
	var r protocol.Request
	if protocol.ParseRequest(line, &r) != 0 || r.Op == protocol.OpRelease && r.Token != echoToken {
		return errUnexpected
	}
	*a = protocol.Answer{Op: r.Op, For: r.Op, Key: r.Key}
	return nil
}

// Redis is the usual lock on Redis: SET with NX and PX, and a script that deletes the key
// only if it still has the holder's value.
type Redis struct{}

const redisScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`

// redisScriptSHA1 is written out, because computing a SHA-1 panics with GODEBUG=fips140=only.
const redisScriptSHA1 = "08782137c8358e2fede877aa6fa70109ca306cec"

const redisRelease = "*5\r\n$7\r\nEVALSHA\r\n$40\r\n" + redisScriptSHA1 + "\r\n$1\r\n1\r\n"

// Greet implements Wire. It loads the script.
func (Redis) Greet(c *Conn) error {
	c.Out = appendBulk(append(c.Out, "*3\r\n$6\r\nSCRIPT\r\n$4\r\nLOAD\r\n"...), []byte(redisScript))
	if line, err := c.line(); string(line) != "$40" {
		return fmt.Errorf("SCRIPT LOAD is answered %q (%v): is this Redis?", line, err)
	}
	_, err := c.line()
	return err
}

func appendBulk(out, b []byte) []byte {
	out = strconv.AppendInt(append(out, '$'), int64(len(b)), 10)
	return append(append(append(out, "\r\n"...), b...), "\r\n"...)
}

func (Redis) cancels() bool { return false }

func (Redis) appendRequest(out []byte, op protocol.Op, s *slot) []byte {
	if op == protocol.OpRelease {
		out = append(out, redisRelease...)
		return appendBulk(appendBulk(out, s.key[:]), s.nonce[:])
	}
	out = append(out, "*6\r\n$3\r\nSET\r\n"...)
	out = appendBulk(appendBulk(out, s.key[:]), s.nonce[:])
	out = append(out, "$2\r\nNX\r\n$2\r\nPX\r\n"...)
	var lease [20]byte
	return appendBulk(out, strconv.AppendInt(lease[:0], s.lease.Milliseconds(), 10))
}

func (Redis) parse(line []byte, a *protocol.Answer) error {
	switch string(line) {
	case "+OK":
		a.For, a.Op = protocol.OpAcquire, protocol.OpAcquire
	case "$-1":
		a.For, a.Op = protocol.OpAcquire, opBusy
	case ":1":
		a.For, a.Op = protocol.OpRelease, protocol.OpRelease
	case ":0":
		a.For, a.Op = protocol.OpRelease, protocol.OpError
	default:
		return errUnexpected
	}
	return nil
}

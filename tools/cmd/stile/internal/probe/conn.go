package probe

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/plaintext"
)

// silenceLimit is how long a connection may take to open, and a request to be answered (SPEC.md 13.2, 13.3).
const silenceLimit = 3 * time.Second

var (
	errSpeaksHTTP = errors.New("the server speaks HTTP")
	errStranger   = errors.New("the server does not speak Stile's protocol")
	errClosed     = errors.New("the server has closed the connection")
	errSilent     = errors.New("connected, but no answer in time")
)

// conn is a connection with at most one unanswered request.
type conn struct {
	net.Conn
	lines protocol.Lines
	// isLocal is set if the other end has a loopback address.
	isLocal bool
	// takesNonces is set after a hello with the profile resume.
	takesNonces bool
}

// dial connects to an address, with TLS unless cfg is nil. The certificate must be valid for host.
func dial(ctx context.Context, dialer *net.Dialer, addr, host string, cfg *tls.Config) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	plain, err := dialer.DialContext(ctx, "tcp", addr)
	if errors.Is(err, plaintext.ErrRefused) {
		return nil, plaintext.ErrRefused
	}
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: plain, isLocal: isLoopback(plain.RemoteAddr().String())}
	if cfg == nil {
		return c, nil
	}
	cfg = cfg.Clone()
	cfg.ServerName = host
	secure := tls.Client(plain, cfg)
	err = secure.HandshakeContext(ctx)
	if err != nil {
		c.close()
		return nil, fmt.Errorf("TLS: %w", plainly(err))
	}
	c.Conn = secure
	return c, nil
}

func (c *conn) close() { _ = c.Close() } // nothing is left to send

// ask sends a request, and returns an answer that is valid until the next call. An answer E is a [*client.ServerError].
func (c *conn) ask(request []byte) (*protocol.Answer, error) {
	line, err := c.exchange(request)
	if err != nil {
		return nil, plainly(err)
	}
	if bytes.HasPrefix(line, []byte("HTTP/")) {
		return nil, errSpeaksHTTP
	}
	answer := new(protocol.Answer)
	err = protocol.ParseAnswer(line, answer)
	switch {
	case err != nil:
		return nil, errStranger
	case answer.Op == protocol.OpError:
		return nil, &client.ServerError{Code: answer.Code, Name: string(answer.CodeName), Text: string(answer.Text)}
	case answer.For != protocol.Op(request[0]):
		return nil, errStranger
	}
	return answer, nil
}

func (c *conn) exchange(request []byte) ([]byte, error) {
	err := c.SetDeadline(time.Now().Add(silenceLimit))
	if err != nil {
		return nil, err
	}
	// After a failed write, the server's reason may still be there to read (SPEC.md 11.4).
	_, _ = c.Write(request)
	for {
		line, isWhole, err := c.lines.Next()
		if err != nil {
			return nil, errStranger
		}
		if isWhole {
			return line, nil
		}
		n, err := c.Read(c.lines.Free())
		if n == 0 && err != nil {
			return nil, err
		}
		c.lines.Fed(n)
	}
}

// plainly replaces the errors whose own text says too little.
func plainly(err error) error {
	failure, isOfNetwork := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, io.EOF):
		return errClosed
	case isOfNetwork && failure.Timeout():
		return errSilent
	}
	return err
}

// hasCode reports whether a server has answered with the code.
func hasCode(err error, code protocol.Code) bool {
	refusal, isRefusal := errors.AsType[*client.ServerError](err)
	return isRefusal && refusal.Code == code
}

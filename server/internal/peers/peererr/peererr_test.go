package peererr

import (
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
)

func TestCause(t *testing.T) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Addr: &net.TCPAddr{IP: net.IPv6loopback, Port: 5625},
		Err: os.NewSyscallError("connect", errors.New("connection refused"))}
	for _, c := range []struct {
		err         Error
		text, cause string
	}{
		{Error{ID: 2, Err: refused}, "node 2: dial tcp [::1]:5625: connect: connection refused", "connection refused"},
		{Error{ID: 2, Err: &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Name: "b", Err: "no such host"}}},
			"node 2: dial tcp: lookup b: no such host", "lookup b: no such host"},
		{Error{ID: 1, Addr: "b:1", Err: &net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}},
			"node 1 at b:1: remote error: tls: bad certificate", "remote error: tls: bad certificate"},
		{Error{ID: 1, Addr: "b:1", Err: fmt.Errorf("no answer: %w", refused)},
			"node 1 at b:1: no answer: " + refused.Error(), "no answer: " + refused.Error()},
	} {
		if text, cause := c.err.Error(), Cause(&c.err); text != c.text || cause != c.cause {
			t.Errorf("%q has the cause %q; want %q and %q", text, cause, c.text, c.cause)
		}
	}
}

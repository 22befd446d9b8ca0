// Package peererr describes why a node could not connect to a peer: in full for the log, and briefly for the status.
package peererr

import (
	"fmt"
	"net"
	"os"
)

// Error is a failure to connect to a peer.
type Error struct {
	ID   uint8
	Addr string // empty if Err names it
	Err  error
}

func (e *Error) Error() string {
	if e.Addr == "" {
		return fmt.Sprintf("node %d: %v", e.ID, e.Err)
	}
	return fmt.Sprintf("node %d at %s: %v", e.ID, e.Addr, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// Cause returns the text of an error without the peer's name, the addresses and the system call. It looks only at the
// outermost errors: any other wrapper explains something, and stays.
func Cause(err error) string {
	switch e := err.(type) {
	case *Error:
		return Cause(e.Err)
	case *net.OpError:
		if e.Addr != nil || e.Op == "dial" { // crypto/tls uses Op to say which side sent an alert
			return Cause(e.Err)
		}
	case *os.SyscallError:
		return Cause(e.Err)
	}
	return err.Error()
}

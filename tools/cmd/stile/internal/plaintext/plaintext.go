// Package plaintext keeps a secret on this machine unless the connection has TLS (SPEC.md 13.35). It is for the
// connections that stile opens without the Go client.
package plaintext

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
)

// refusal is how the clients' reason begins.
const refusal = "the secret is not sent beyond loopback without TLS"

// ErrRefused means that an address was not dialled.
var ErrRefused = errors.New(refusal)

// Cure names both ways out.
const Cure = "give --tls or --tls-ca, or on a trusted network --plaintext (STILE_PLAINTEXT=true)"

// IsRefusal reports whether the reason for an address is [ErrRefused], or the same refusal by the Go client.
func IsRefusal(reason string) bool { return strings.HasPrefix(reason, refusal) }

// Dialer returns a dialer for connections that carry a secret in clear text. It judges each IP address of a name
// before it connects.
func Dialer() *net.Dialer { return &net.Dialer{Control: control} }

func control(_, address string, _ syscall.RawConn) error {
	target, err := netip.ParseAddrPort(address)
	ip := target.Addr().Unmap()
	// A connection to the unspecified address, or to no host, leads to this machine.
	isLocal := ip.IsLoopback() || ip.IsUnspecified() || err != nil && strings.HasPrefix(address, ":")
	if !isLocal {
		return ErrRefused
	}
	return nil
}

package machine

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

// Address is the address of one server.
type Address struct {
	Text string // as it was given, for dials and messages
	Host string // without brackets, as TLS verifies it
	Port string
	ip   netip.Addr // invalid if Host is a name
}

// ParseAddress reads host:port. Its error wraps [ErrInvalid].
func ParseAddress(text string) (Address, error) {
	if !protocol.ValidAddr([]byte(text)) {
		return Address{}, fmt.Errorf("%w: address %q: it must be host:port or [v6]:port, like 10.0.0.1:5625", ErrInvalid, text)
	}
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return Address{}, fmt.Errorf("%w: address %q: %v", ErrInvalid, text, err)
	}
	if port == "0" {
		return Address{}, fmt.Errorf("%w: address %q: port 0 cannot be dialled", ErrInvalid, text)
	}
	ip, _ := netip.ParseAddr(host) // a name leaves it invalid
	return Address{Text: text, Host: host, Port: port, ip: ip.Unmap()}, nil
}

// IsName reports whether the host has to be looked up.
func (a Address) IsName() bool { return !a.ip.IsValid() }

// IsSame reports whether both name the same server, as far as their spelling tells.
func (a Address) IsSame(b Address) bool {
	if a.Port != b.Port {
		return false
	}
	if a.IsName() && b.IsName() {
		return strings.EqualFold(strings.TrimSuffix(a.Host, "."), strings.TrimSuffix(b.Host, "."))
	}
	return a.ip == b.ip
}

// IsLocal reports whether a connection to the address stays on this machine, as one to the unspecified address does.
func (a Address) IsLocal() bool { return a.isLoopback() || a.ip.IsUnspecified() }

func (a Address) isLoopback() bool {
	if !a.IsName() {
		return a.ip.IsLoopback()
	}
	host := strings.ToLower(strings.TrimSuffix(a.Host, "."))
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

package client

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/protocol"
)

const defaultPort = "5625"

// withPort gives a host without a port the default one.
func withPort(text string) string {
	switch ip, err := netip.ParseAddr(text); {
	case err == nil && ip.Is6():
		return "[" + text + "]:" + defaultPort
	case !strings.Contains(text, ":") || strings.HasSuffix(text, "]"):
		return text + ":" + defaultPort
	}
	return text
}

// looksLikeAPort is true for "5625" and "::1:5625", whose writer did not mean a host.
func looksLikeAPort(text string) bool {
	return strings.Trim(text, "0123456789") == "" || strings.HasSuffix(text, ":"+defaultPort)
}

// parseAddresses reads the comma-separated list that Dial is given. The same
// address twice counts once.
func parseAddresses(list string) ([]machine.Address, error) {
	var all []machine.Address
	for text := range strings.SplitSeq(list, ",") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		if full := withPort(text); protocol.ValidAddr([]byte(full)) && !looksLikeAPort(text) {
			text = full
		}
		a, err := machine.ParseAddress(text)
		if err != nil {
			return nil, err
		}
		seen := false
		for _, b := range all {
			seen = seen || a.IsSame(b)
		}
		if !seen {
			all = append(all, a)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: no address was given: it must be one or more host:port, separated by commas", ErrInvalid)
	}
	return all, nil
}

// isSubset reports whether both lists are valid, and each address of the first one is in the second one.
func isSubset(list, of string) bool {
	some, err := parseAddresses(list)
	all, _ := parseAddresses(of) // an invalid list has no address
	isMissing := func(a machine.Address) bool { return !slices.ContainsFunc(all, a.IsSame) }
	return err == nil && !slices.ContainsFunc(some, isMissing)
}

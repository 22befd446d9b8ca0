package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

// host is the host of an address to listen on.
type host struct {
	name string     // as written; empty: all addresses of this machine
	ip   netip.Addr // that the port is opened at; not valid without a name
	// loopback: all addresses of the name are loopback addresses.
	loopback bool
}

// address checks a host:port to listen on and resolves the host, once, so that all
// checks see the same addresses.
func address(flag, addr string) (h host, err error) {
	name, port, err := net.SplitHostPort(addr)
	if err != nil {
		return h, fmt.Errorf("%s %q is not an address: want host:port, :port or [ipv6]:port", flag, addr)
	}
	if _, err := net.LookupPort("tcp", port); err != nil || port == "" {
		return h, fmt.Errorf("%s %q has no valid port: want 0 to 65535", flag, addr)
	}
	if h.name = name; name == "" {
		return h, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, err := lookup(ctx, name)
	if err != nil {
		return h, Temporary{fmt.Errorf("%s %q can't be resolved: %w", flag, addr, err)}
	}
	h.ip, h.loopback = ips[0], !slices.ContainsFunc(ips, beyondLoopback)
	if i := slices.IndexFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().Is4() }); i >= 0 {
		h.ip = ips[i] // like package net
	}
	return h, nil
}

func beyondLoopback(ip netip.Addr) bool { return !ip.Unmap().IsLoopback() }

// lookupTimeout limits the lookup of --listen, of --admin, and of all peers together.
const lookupTimeout = 2 * time.Second

// Tests replace lookupIP.
var lookupIP = net.DefaultResolver.LookupNetIP

// lookup returns the addresses of a host, at least one.
func lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	ips, err := lookupIP(ctx, "ip", host)
	if err == nil && len(ips) == 0 {
		err = errors.New("no such host")
	}
	return ips, err
}

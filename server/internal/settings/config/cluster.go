package config

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/spelling"
)

// checkCluster validates settings that must fit together in a cluster. Each value has
// been validated before.
func (c *Config) checkCluster(listen host) error {
	c.Self = -1
	list, err := contract.Parse(strings.Join(c.Peers, ","))
	if err != nil {
		return fmt.Errorf("--peers: %w", err)
	}
	c.PeerList = list
	if len(list) == 0 {
		return c.checkAlone()
	}
	if c.Self, err = c.self(listen); err != nil {
		return err
	}
	if !listen.loopback && c.ClusterSecret == nil && c.TLSClientCA == "" {
		if !c.Insecure {
			return fmt.Errorf("--listen %s is reachable from other machines, and the nodes of --peers would not authenticate each other: give --cluster-secret-file or --tls-client-ca, or --insecure if the network is private", c.Listen)
		}
		c.Warnings = append(c.Warnings, "INSECURE: "+c.Listen+" is reachable from other machines, and everybody who reaches it can join the cluster: there is no --cluster-secret-file and no --tls-client-ca")
	}
	return nil
}

// checkAlone refuses settings that only make sense with peers: --peers was probably
// forgotten, and this node would serve beside an existing cluster. Timing settings
// without effect only cause a warning.
func (c *Config) checkAlone() error {
	for _, s := range []struct {
		set        bool
		name, gone string // the setting, and how to remove it
	}{
		{c.ClusterSecretFile != "", "--cluster-secret-file " + c.ClusterSecretFile, "remove --cluster-secret-file"},
		{c.TLSCA != "", "--tls-ca " + c.TLSCA, "remove --tls-ca"},
	} {
		if s.set {
			return fmt.Errorf("%s needs --peers: without them this node would grant locks alone, beside the active node of its cluster; give --peers, or %s if it has no cluster", s.name, s.gone)
		}
	}
	var idle []string
	for _, s := range []struct {
		set  bool
		name string
	}{
		{c.FailbackDelay != failbackAuto, "--failback-delay"}, {c.Heartbeat != heartbeat, "--heartbeat"},
		{c.FailureTimeout != failureTimeout, "--failure-timeout"}, {c.StartupTimeout != defaultStartupTimeout, "--startup-timeout"},
	} {
		if s.set {
			idle = append(idle, s.name)
		}
	}
	if len(idle) > 0 {
		c.Warnings = append(c.Warnings, strings.Join(idle, ", ")+": no effect without --peers; this node is always active")
	}
	return nil
}

// Default values, which Config has as text.
const (
	heartbeat             = 200 * time.Millisecond
	failureTimeout        = time.Second
	defaultStartupTimeout = time.Second
)

// self returns the index of this node in the list of peers.
func (c *Config) self(listen host) (int, error) {
	_, service, _ := net.SplitHostPort(c.Listen) // address has checked it
	port, err := net.LookupPort("tcp", service)
	if err != nil {
		return 0, fmt.Errorf("--listen %s: %w", c.Listen, err)
	}
	everywhere := listen.name == "" || listen.ip.Unmap().IsUnspecified()
	listens := net.JoinHostPort(listen.name, strconv.Itoa(port))
	advertise := c.Advertise
	if advertise == "" {
		switch {
		case everywhere && len(c.PeerList) == 1:
			return 0, c.errOnePeer()
		case everywhere:
			return 0, fmt.Errorf("--listen %s does not identify this node in --peers: give --advertise with the address of its own entry, which must differ on each node", c.Listen)
		case port == 0:
			return 0, fmt.Errorf("--listen %s takes a free port, which can't be in --peers: give a port, or --advertise with the address of this node's entry", c.Listen)
		}
		advertise = listens
	}

	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	// Names that can't be resolved are compared as text: those of nodes that are
	// down may be unknown.
	ipsOf := func(host string) []netip.Addr {
		ips, _ := lookup(ctx, host)
		return ips
	}
	self, err := c.PeerList.Self(advertise, ipsOf)
	if err != nil && len(c.PeerList) == 1 && !listen.loopback {
		return 0, c.errOnePeer()
	}
	elsewhere := func(p contract.Peer) bool {
		ips := ipsOf(hostOf(p))
		return len(ips) == 0 || slices.ContainsFunc(ips, beyondLoopback)
	}
	if err != nil && c.Advertise == "" && listen.loopback && slices.ContainsFunc(c.PeerList, elsewhere) {
		err = fmt.Errorf("%w; write --listen :%d as well, as %s is reachable from this machine only", err, port, c.Listen)
	}
	if err != nil {
		return 0, fmt.Errorf("--peers: %w", err)
	}
	if other, ok := c.PeerList.Find(listens); ok && other != self {
		return 0, fmt.Errorf("--peers: this node is twice in the list of peers, %s: entry %d is its --advertise %s, and entry %d its --listen %s; remove one of them from the lists of all nodes",
			c.PeerList, self+1, c.Advertise, other+1, c.Listen)
	}
	return self, c.checkReach(listen, self, ipsOf)
}

// checkReach refuses a node at a loopback address with peers on other machines: they
// could not reach each other, and each would become active. This happens on Debian,
// where /etc/hosts maps the host's own name to 127.0.1.1.
func (c *Config) checkReach(listen host, self int, ipsOf func(string) []netip.Addr) error {
	own, name := c.PeerList[self], hostOf(c.PeerList[self])
	_, err := netip.ParseAddr(name)
	// Other names may lead elsewhere on other machines.
	sameEverywhere := err == nil || strings.EqualFold(name, "localhost")
	onLoopback := listen.ip.IsValid() && !beyondLoopback(listen.ip)
	if len(c.PeerList) == 1 || !onLoopback && !sameEverywhere {
		return nil
	}
	ips := ipsOf(name)
	if onLoopback && c.Advertise == "" {
		ips = []netip.Addr{listen.ip} // whatever the name resolves to
	}
	switch {
	case len(ips) == 0:
		return nil
	case slices.ContainsFunc(ips, beyondLoopback):
		if onLoopback {
			c.Unreachable = "--listen " + c.Listen + " is only reachable from this machine, but its peers connect to " + own.Addr + ": unless something forwards to it, give --listen an address that they can reach"
			c.Warnings = append(c.Warnings, c.Unreachable)
		}
		return nil
	}
	for i, p := range c.PeerList {
		if i == self {
			continue
		}
		others := ipsOf(hostOf(p))
		if len(others) == 0 {
			return Temporary{fmt.Errorf("--peers: this node is %s, which is %s here, and the name of %s can't be resolved: it may be on another machine that could not reach this node", own.Addr, ips[0].Unmap(), p.Addr)}
		}
		if !slices.ContainsFunc(others, beyondLoopback) {
			continue
		}
		_, port, _ := net.SplitHostPort(c.Listen)
		instead := fmt.Sprintf("write --listen :%s and --advertise %s", port, own.Addr)
		if sameEverywhere {
			instead = "use the address at which other machines reach this node in --listen and in the --peers of all nodes"
		}
		return fmt.Errorf("--peers: this node is %s, which is %s here, and %s is on another machine: they could not reach each other, and each would become active; %s", own.Addr, ips[0].Unmap(), p.Addr, instead)
	}
	return nil
}

func hostOf(p contract.Peer) string {
	host, _, _ := net.SplitHostPort(p.Addr) // contract.Parse has checked it
	return host
}

// readFailback is a kong.MapperFunc.
func readFailback(ctx *kong.DecodeContext, target reflect.Value) error {
	var s string
	if err := ctx.Scan.PopValueInto("auto, manual or duration", &s); err != nil {
		return err
	}
	s = spelling.Word(s, "auto", "manual")
	d, err := spelling.Duration(s)
	switch {
	case s == "auto":
		d = failbackAuto
	case s == "manual":
		d = FailbackManual
	case err != nil || d < 0:
		return fmt.Errorf("expected auto, manual or a duration like 30s but got %q: %s", s, durationLike(s))
	}
	target.SetInt(int64(d))
	return nil
}

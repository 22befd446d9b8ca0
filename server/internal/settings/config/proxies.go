package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// maxTrustedProxies bounds the list that each request over HTTP is compared with.
const maxTrustedProxies = 1000

func (c *Config) parseTrustedProxies() error {
	switch n := len(c.HTTPTrustedProxies); {
	case n > 0 && c.HTTP == "":
		return errors.New("--http-trusted-proxies needs --http: the address that the proxies pass requests on to")
	case n > maxTrustedProxies:
		return fmt.Errorf("--http-trusted-proxies has %d entries: want at most %d; write networks, like 10.0.0.0/24", n, maxTrustedProxies)
	}
	for _, entry := range c.HTTPTrustedProxies {
		text := strings.TrimSpace(entry)
		if ip, err := netip.ParseAddr(text); err == nil {
			text = fmt.Sprintf("%s/%d", ip.Unmap(), ip.Unmap().BitLen())
		}
		network, err := netip.ParsePrefix(text)
		if err != nil || network.Addr().Is4In6() {
			return fmt.Errorf("--http-trusted-proxies has %.64q: want an IP address or a network, like 10.0.0.7 or 10.0.0.0/24", entry)
		}
		c.TrustedProxies = append(c.TrustedProxies, network.Masked())
	}
	return nil
}

package node

import (
	"bytes"
	"crypto/hmac"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"

	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// The HTTP server for locks passes the requests of many callers over one connection. After the hello, it tells
// the active node the IP address of the next caller with a ping:
//
//	P http-caller/<IP address>/<proof>
//
// Every release answers a ping, whereas it would count and log an unknown op as a refusal. The proof is the
// HMAC-SHA256 of the bytes before it, under the cluster secret. The address is only shown to operators: no
// limit and no permission depends on it.

const callerPrefix = "http-caller/"

func (g gateway) Announcement(caller netip.Addr) []byte {
	return announcement(g.cfg.ClusterSecret.Keys()[0], caller)
}

// announcement returns the word of the ping.
func announcement(secret []byte, caller netip.Addr) []byte {
	word := fmt.Appendf(nil, "%s%s/", callerPrefix, caller)
	mac := secrets.NewMAC(secret)
	mac.Write(word)
	return hex.AppendEncode(word, mac.Sum(nil))
}

// parseAnnouncement returns the address in the word of a ping. It reports false unless the proof is right.
func parseAnnouncement(accepted *secrets.Set, word []byte) (caller netip.Addr, ok bool) {
	rest, ok := bytes.CutPrefix(word, []byte(callerPrefix))
	if !ok {
		return netip.Addr{}, false
	}
	text, _, _ := bytes.Cut(rest, []byte("/"))
	caller, err := netip.ParseAddr(string(text))
	if err != nil || caller.Zone() != "" {
		return netip.Addr{}, false
	}
	return caller, slices.ContainsFunc(accepted.Keys(), func(secret []byte) bool { return hmac.Equal(word, announcement(secret, caller)) })
}

// noteCaller is called for each ping. The address counts until the next hello or announcement.
func (c *conn) noteCaller(word []byte) {
	if c.req.Owner == nil || !bytes.HasPrefix(word, []byte(callerPrefix)) {
		return
	}
	caller, proved := parseAnnouncement(c.n.cfg.ClusterSecret, word)
	switch {
	case proved && c.mayAnnounce():
		c.req.Owner = c.req.Owner.At(caller)
		c.httpCaller.Store(new(caller))
	case c.httpCaller.Swap(nil) != nil: // the secret is being rotated, and the last address is another caller's
		c.req.Owner = c.req.Owner.At(netip.Addr{})
	}
}

// mayAnnounce reports whether a right proof on this connection comes from a node. Without a cluster secret
// anybody can make a proof, so the certificate decides. A cluster that has neither listens only on loopback,
// and takes any process for a node.
func (c *conn) mayAnnounce() bool {
	cfg := &c.n.cfg
	hasPeers := len(cfg.PeerList) > 1
	onlyCertificates := cfg.TLSClientCA != "" && len(cfg.ClusterSecret.All()) == 0
	proofSuffices := hasPeers && !onlyCertificates
	return proofSuffices || c.isOfANode()
}

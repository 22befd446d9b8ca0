package clusterloop

import (
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"
	"strings"

	"github.com/stile-lock/stile/server/internal/peers/peererr"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/settings/config"
)

// setting is a setting that should be the same on all nodes. Its value has no space and no comma.
type setting struct {
	name  string
	value any
}

// sharedSettings returns the settings with which a cluster works although they differ, but behaves differently
// after a failover. So a difference is logged, and is no problem. The members compare the other settings.
//
// Only the values are sent, which keeps the handshake in a small packet. So add a new setting at the end, and
// never remove one. No value may depend on the content of a secret.
func sharedSettings(c *config.Config) []setting {
	var failback any = c.FailbackDelay
	if c.FailbackDelay < 0 {
		failback = "manual"
	}
	var clientCAs, peerCAs []string
	if c.TLS != nil {
		clientCAs, peerCAs = c.TLS.Authorities()
	}
	return []setting{
		{"--heartbeat", c.Heartbeat},
		{"--failback-delay", failback},
		{"--default-lease", c.DefaultLease},
		{"--max-lease", c.MaxLease},
		{"--reattach-grace", c.ReattachGrace},
		{"--idle-timeout", c.IdleTimeout},
		{"--max-connections", c.MaxConnections},
		{"--max-connections-per-address", c.MaxConnectionsPerAddress},
		{"--max-held", c.MaxHeld},
		{"--max-waiters", c.MaxWaiters},
		{"--max-waiters-per-key", c.MaxWaitersPerKey},
		{"--max-watchers", c.MaxWatchers},
		{"--max-unanswered", c.MaxUnanswered},
		{"--max-wrong-secrets", c.MaxWrongSecrets},
		{"--http", onOrOff(c.HTTP != "")},
		{"--listen-forward", onOrOff(c.ListenForward != "")},
		{"--proxy-protocol", onOrOff(c.ProxyProtocol)},
		{"the checksum of --http-trusted-proxies", checksum(c.HTTPTrustedProxies)},
		{"--history", onOrOff(c.History != "off")},
		{"--audit-log", onOrOff(c.AuditLog != "")},
		{"the checksum of --audit-prefixes", checksum(c.AuditPrefixes)},
		{"--admin-require-secret", onOrOff(c.AdminRequireSecret)},
		{"the number of secrets in --secret-file", len(c.Secrets.All())},
		{"the number of secrets in --admin-secret-file", len(c.AdminSecrets.All())},
		{"the number of secrets in --read-secret-file", len(c.ReadSecrets.All())},
		{"the checksum of the CAs in --tls-client-ca", checksum(clientCAs)},
		{"the checksum of the CAs in --tls-ca", checksum(peerCAs)},
		{"the number of secrets in --cluster-secret-file", len(c.ClusterSecret.All())},
	}
}

func onOrOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// checksum stands for a list of any length, whose order does not matter.
func checksum(list []string) string {
	if len(list) == 0 {
		return "none"
	}
	set := slices.Compact(slices.Sorted(slices.Values(list)))
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Appendf(nil, "%q", set)))
}

// encodeSettings returns the values as a peer gets them.
func encodeSettings(settings []setting) string {
	values := make([]string, len(settings))
	for i, s := range settings {
		values[i] = fmt.Sprint(s.value)
	}
	return strings.Join(values, ",")
}

// differences compares the settings that both nodes know.
func differences(ours []setting, encoded string) (all []string) {
	theirs := strings.Split(encoded, ",")
	for i, s := range ours[:min(len(ours), len(theirs))] {
		if theirs[i] != fmt.Sprint(s.value) {
			all = append(all, fmt.Sprintf("%s is %s there and %v here", s.name, theirs[i], s.value))
		}
	}
	return all
}

// compareSettings logs how the settings from a peer's handshake differ from those of this node.
func (l *Loop) compareSettings(id uint8, encoded string) {
	all := differences(sharedSettings(l.cfg.Config), encoded)
	if len(all) > 0 {
		l.logDifference(id, strings.Join(all, "; ")+": use the same on all nodes")
	}
}

// rechecked takes the result of a handshake that was repeated after a reload.
func (l *Loop) rechecked(e transport.Event) {
	link := &l.links.byPeer[e.Peer]
	failedBefore := link.cannotReconnect != ""
	if e.Err != nil {
		link.cannotReconnect = "this node could not reconnect to that node (" + peererr.Cause(e.Err) + "): " +
			"use the same --cluster-secret-file and CA files on all nodes, or the next interruption splits the cluster"
		if !failedBefore {
			l.logDifference(e.Peer, link.cannotReconnect)
		}
		return
	}
	link.cannotReconnect, link.notShutOut = "", ""
	if failedBefore {
		l.logAboutPeer(e.Peer, slog.LevelInfo, "peer accepts new connections again", slog.Int("peer", int(e.Peer)))
	}
	l.compareSettings(e.Peer, e.Settings)
}

func (l *Loop) logDifference(id uint8, text string) {
	l.logAboutPeer(id, slog.LevelWarn, "peer has different settings", slog.Int("peer", int(id)), slog.String("difference", text))
}

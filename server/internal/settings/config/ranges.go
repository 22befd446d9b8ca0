package config

import (
	"fmt"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/versions"
)

// checkRanges refuses durations and numbers that are too small or too great.
func (c *Config) checkRanges() error {
	for _, d := range []struct {
		name     string
		is       time.Duration
		min, max time.Duration
	}{
		{"--max-lease", c.MaxLease, time.Minute, protocol.MaxSeconds},
		{"--default-lease", c.DefaultLease, time.Millisecond, c.MaxLease},
		{"--reattach-grace", c.ReattachGrace, time.Millisecond, time.Hour},
		{"--stop-timeout", c.StopTimeout, 0, time.Hour},
		{"--idle-timeout", c.IdleTimeout, 0, 365 * 24 * time.Hour},
		{"--hello-timeout", c.HelloTimeout, time.Minute, 365 * 24 * time.Hour},
		{"--handshake-timeout", c.HandshakeTimeout, time.Second, time.Minute},
		{"--failback-delay", max(c.FailbackDelay, 0), 0, 24 * time.Hour},
		{"--heartbeat", c.Heartbeat, 10 * time.Millisecond, 10 * time.Second},
		{"--failure-timeout", c.FailureTimeout, 30 * time.Millisecond, time.Minute},
		{"--startup-timeout", c.StartupTimeout, 0, time.Minute},
	} {
		if d.is < d.min || d.is > d.max {
			return fmt.Errorf("%s %v is out of range: want %v to %v", d.name, d.is, d.min, d.max)
		}
		if d.is%time.Millisecond != 0 {
			return fmt.Errorf("%s %v has a fraction of a millisecond: want whole milliseconds", d.name, d.is)
		}
	}
	if c.IdleTimeout > 0 && c.IdleTimeout < time.Minute {
		return fmt.Errorf("--idle-timeout %v is out of range: want at least 1m, or 0 for never; clients ping every 15 s", c.IdleTimeout)
	}
	if c.FailureTimeout < 3*c.Heartbeat {
		return fmt.Errorf("--failure-timeout %v is less than three times --heartbeat %v: so one late heartbeat would count as a failure; give at least %v, or a shorter --heartbeat", c.FailureTimeout, c.Heartbeat, 3*c.Heartbeat)
	}
	for _, n := range []struct {
		name     string
		is       int
		min, max int
	}{
		{"--max-cluster-version", c.MaxClusterVersion, 0, 1 << 20},
		{"--max-connections", c.MaxConnections, 1, 1 << 20},
		{"--max-connections-per-address", c.MaxConnectionsPerAddress, 0, 1 << 20},
		{"--max-wrong-secrets", c.MaxWrongSecrets, 0, 1 << 30},
		{"--max-held", c.MaxHeld, 1, 1 << 30},
		{"--max-waiters", c.MaxWaiters, 1, 1 << 30},
		{"--max-waiters-per-key", c.MaxWaitersPerKey, 1, 1 << 30},
		{"--max-watchers", c.MaxWatchers, 1, 1 << 30},
		{"--max-unanswered", c.MaxUnanswered, 1024, 1 << 20},
	} {
		if n.is < n.min || n.is > n.max {
			return fmt.Errorf("%s %d is out of range: want %d to %d", n.name, n.is, n.min, n.max)
		}
	}
	if c.MaxClusterVersion != 0 && c.MaxClusterVersion < versions.Oldest {
		return fmt.Errorf("--max-cluster-version %d is out of range: this release needs version %d, so remove that setting",
			c.MaxClusterVersion, versions.Oldest)
	}
	return nil
}

package config

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/alecthomas/kong"
)

// oldSettings are those of the release 37bce33 that have a successor. They work as flags,
// variables and in the file, but are not in the help.
type oldSettings struct {
	BootGrace   time.Duration `hidden:""`
	Takeback    time.Duration `hidden:"" type:"failback-delay"`
	SyncTimeout time.Duration `hidden:""`
	MinInSync   int           `hidden:""`
}

// emptyAdmin reports whether a setting is the old form of --admin=off.
func emptyAdmin(flag, value string) bool { return flag == "admin" && value == "" }

// Where a setting is from. A later one overrides an earlier one.
const (
	notSet = iota
	inFile
	inEnvironment
	onCommandLine
)

func (s *sources) rank(ctx *kong.Context, name string) int {
	for _, p := range ctx.Path {
		switch {
		case p.Flag == nil || p.Flag.Name != name:
		case !p.Resolved:
			return onCommandLine
		case slices.Contains(p.Flag.Envs, s.found[name].where):
			return inEnvironment
		default:
			return inFile
		}
	}
	return notSet
}

// apply puts the old settings into c, each with a warning.
//
// An old and a new name are one setting: a flag overrides the environment, which overrides the
// file, whichever name each uses. Two values in the same place are an error.
func (o *oldSettings) apply(c *Config, ctx *kong.Context, from *sources) error {
	warn := func(name, text string) {
		if where := from.found[name].where; where != "" {
			name += " (" + where + ")"
		}
		c.Warnings = append(c.Warnings, "--"+name+" is deprecated"+text)
	}
	for _, s := range []struct {
		old, name string
		value     time.Duration
		to        *time.Duration
	}{
		{"boot-grace", "startup-timeout", o.BootGrace, &c.StartupTimeout},
		{"takeback", "failback-delay", o.Takeback, &c.FailbackDelay},
	} {
		switch old, now := from.rank(ctx, s.old), from.rank(ctx, s.name); {
		case old == notSet:
		case old == now && s.value != *s.to:
			return fmt.Errorf("--%s and --%s are one setting, and have different values: remove --%[1]s", s.old, s.name)
		case old < now:
			warn(s.old, ", and --"+s.name+" overrides it: remove it")
		default:
			warn(s.old, ": use --"+s.name)
			*s.to = s.value
			from.found[s.name] = found{where: cmp.Or(from.found[s.old].where, "--"+s.old)}
		}
	}
	if from.rank(ctx, "sync-timeout") != notSet {
		// Clients close a connection on which an answer is 3 s late.
		if d := o.SyncTimeout; d < 10*time.Millisecond || d > 2*time.Second || d%time.Millisecond != 0 {
			return fmt.Errorf("--sync-timeout %v is out of range: want 10ms to 2s in whole milliseconds, or remove it", d)
		}
		c.syncTimeout = o.SyncTimeout
		warn("sync-timeout", ": without it, --failure-timeout limits the wait for a standby that lags, to 2s at most")
	}
	if from.rank(ctx, "min-in-sync") != notSet {
		if o.MinInSync != 0 {
			return fmt.Errorf("--min-in-sync %d is no longer supported: remove it, and use --replication quorum, which serves only with a majority of the nodes", o.MinInSync)
		}
		warn("min-in-sync", ", and 0 has no effect: remove it; --replication quorum serves only with a majority")
	}
	if c.Admin == "" {
		warn("admin", " without a value: use --admin=off")
	}
	return nil
}

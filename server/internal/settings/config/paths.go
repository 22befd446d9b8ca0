package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/system/access"
)

// leftovers are what a shell would have removed from a path or replaced. YAML, systemd and
// docker --env-file pass them on.
var leftovers = []struct {
	in   *regexp.Regexp
	what string
}{
	{regexp.MustCompile(`[\p{Cc}\x{FEFF}]`), "a control character, such as the CR of a Windows line end"},
	{regexp.MustCompile(`^["'“‘]|["'”’]$`), "quotes, which count as part of the name"},
	{regexp.MustCompile(`\x{FFFD}`), "bytes that are not UTF-8, which are replaced"}, // by kong
	{regexp.MustCompile(`^~`), "a ~, which is not expanded"},
	{regexp.MustCompile(`\$[{(A-Za-z_]|%[A-Za-z_]\w+%|^%[A-Za-z](/|$)`), "a variable, which is not expanded"},
	{regexp.MustCompile(`^\s|\s$`), "a space at one end"},
	{regexp.MustCompile(`\s#\s`), "a comment, which counts as part of the name"},
}

// leftover returns what a path has that is probably not meant as part of it, or "".
func leftover(path string) string {
	for _, l := range leftovers {
		if l.in.MatchString(path) {
			return l.what
		}
	}
	return ""
}

// checkPath refuses a path with a leftover, unless it exists as it is written.
//
// It expands nothing, because earlier releases made a state directory named ~/stile or
// ${STATE_DIRECTORY}. That may hold locks, and may be below another working directory: the
// expanded one would be empty, and the node would grant the locks again.
func checkPath(flag, path string) (warning string, err error) {
	what := leftover(path)
	if what == "" {
		return "", nil
	}
	if _, err := os.Stat(path); err == nil {
		abs, err := filepath.Abs(path)
		return fmt.Sprintf("%s %q has %s: the node uses %q, which exists; stop the node, move that to a plain path, and set that path", flag, path, what, abs), err
	}
	advice := "write the full path without that"
	if flag == "--state-dir" {
		advice += "; if this node has run before, first move its directory there, which has this very name and may be below another working directory"
	}
	return "", fmt.Errorf("%s %q has %s, and nothing has that name: %s", flag, path, what, advice)
}

// checkPaths applies checkPath to each setting with the placeholder, DIR or FILE.
func (c *Config) checkPaths(app *kong.Application, placeholder string) error {
	for _, flag := range app.Flags {
		if flag.PlaceHolder != placeholder || flag.Name == "config" {
			continue
		}
		warning, err := checkPath("--"+flag.Name, flag.Target.String())
		if err != nil && flag.Name == "read-secret-file" && c.readSecretIsOptional() {
			warning, err = err.Error(), nil
		}
		if err != nil {
			return err
		}
		if warning != "" {
			c.Warnings = append(c.Warnings, warning)
		}
	}
	return nil
}

// checkStateDir refuses the default state directory for a node that other machines can reach. Started from
// another working directory, the node would not find its locks, and would grant them again. It needs an absolute StateDir.
func (c *Config) checkStateDir(exposed string) error {
	if exposed == "" || !c.DefaultStateDir {
		return nil
	}
	return fmt.Errorf("%s is reachable from other machines, and the default state directory depends on the working directory: "+
		"give --state-dir with an absolute path, such as /var/lib/stile; if this node has run before, give the directory that it has used, "+
		"which from this working directory is %s", exposed, c.StateDir)
}

// warnOfTemporaryStateDir needs an absolute StateDir. With PrivateTmp, as in the packaged unit, a service gets
// its own /tmp and /var/tmp, which systemd deletes when the service stops. Another unit may keep them, so the node starts.
func (c *Config) warnOfTemporaryStateDir() {
	if c.Durability == contract.Memory || !access.UnderSystemd() {
		return
	}
	for _, temporary := range []string{"/tmp", "/var/tmp"} {
		if strings.HasPrefix(c.StateDir+"/", temporary+"/") {
			c.Warnings = append(c.Warnings, fmt.Sprintf("--state-dir %s is in %s, where systemd can delete a service's files at each stop, "+
				"so the node can lose all locks: use a permanent directory, such as /var/lib/stile", c.StateDir, temporary))
		}
	}
}

// configFiles returns the settings files that were given. kong reads only the last one.
func configFiles(args, environ []string) (names []string) {
	for i, arg := range args {
		if name, ok := strings.CutPrefix(arg, "--config="); ok {
			names = append(names, name)
		} else if i > 0 && args[i-1] == "--config" {
			names = append(names, arg)
		}
	}
	for _, kv := range environ {
		if name, ok := strings.CutPrefix(kv, "STILE_CONFIG="); ok && names == nil {
			return []string{name}
		}
	}
	return names
}

// checkConfigPath applies checkPath to the settings file, for which kong expands ~/.
func checkConfigPath(args, environ []string) error {
	names := configFiles(args, environ)
	if len(names) == 0 {
		return nil
	}
	name := names[len(names)-1]
	if strings.HasPrefix(name, "~/") {
		name = kong.ExpandPath(name)
	}
	_, err := checkPath("--config", name)
	return err
}

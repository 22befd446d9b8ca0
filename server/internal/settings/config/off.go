package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

var (
	// offWords are off, and what people write for it. Helm and other tools that read YAML 1.1 turn off into false.
	offWords = []string{"off", "false", "no", "none", "disabled"}
	// otherWords look like a switch or a stream, and are paths.
	otherWords = []string{"on", "true", "yes", "enabled", "0", "1", "null", "stdout", "stderr", "-"}
)

func meansOff(value string) bool { return slices.Contains(offWords, strings.ToLower(value)) }

// applyOff empties the settings that can be turned off, if they are.
func (c *Config) applyOff() {
	if meansOff(c.Admin) {
		c.Admin = ""
	}
	if meansOff(c.AuditLog) {
		c.AuditLog, c.AuditPrefixes = "", nil
	}
}

// warnOfWord warns if the node would write to a path that looks like a switch. The node still uses the
// path: a state directory of that name may hold locks.
func (c *Config) warnOfWord(flag, path string) {
	isWord := meansOff(path) || slices.Contains(otherWords, strings.ToLower(path))
	if !isWord {
		return
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		abs = path
	}
	c.Warnings = append(c.Warnings, fmt.Sprintf("%s takes a path, so %q makes the node write to %s: give the path that you mean, or ./%[2]s to keep this one", flag, path, abs))
}

// explainOff adds the remedy to an error about a path or an address that was meant to be turned off.
func explainOff(app *kong.Application, err error) error {
	named := flagName.FindAllString(err.Error(), -1)
	for _, flag := range app.Flags {
		// A setting with a default can't be left out.
		optional := flag.PlaceHolder != "" && !flag.HasDefault
		value := strings.Trim(fmt.Sprint(flag.Target.Interface()), "[]")
		if optional && meansOff(value) && slices.Contains(named, "--"+flag.Name) {
			return fmt.Errorf("%w; %q does not turn --%s off: leave the setting out instead", err, value, flag.Name)
		}
	}
	return err
}

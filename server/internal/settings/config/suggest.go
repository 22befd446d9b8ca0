package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// guesses are the names that other servers have for a setting.
var guesses = []struct {
	setting string
	names   []string
	note    string // how the value differs from the guessed one
}{
	{"listen", []string{
		"host", "hostname", "port", "addr", "address", "bind", "bind-host", "bind-port", "bind-addr", "bind-address",
		"listen-host", "listen-port", "listen-addr", "listen-address",
	}, takesAddress},
	{"admin", []string{"admin-host", "admin-port", "admin-addr", "admin-address", "metrics-port", "metrics-addr"}, takesAddress},
	{"http", []string{"http-host", "http-port", "http-addr", "http-address"}, takesAddress},
	{"advertise", []string{"advertise-host", "advertise-port", "advertise-addr", "advertise-address"}, takesAddress},
	{"state-dir", []string{"data", "data-dir", "data-path", "state", "state-path", "storage"}, ""},
	{"secret-file", []string{"secret", "password", "password-file", "pass", "requirepass", "auth"}, takesSecretFile},
	{"admin-secret-file", []string{"admin-secret", "admin-password", "admin-token"}, takesSecretFile},
	{"read-secret-file", []string{"read-secret"}, takesSecretFile},
	{"cluster-secret-file", []string{"cluster-secret", "cluster-password"}, takesSecretFile},
	{"peers", []string{"cluster", "nodes", "members", "join"}, ""},
	{"default-lease", []string{"lease", "ttl"}, ""},
	{"log-level", []string{"debug", "verbose"}, ""},
	{"addrs", []string{"server", "servers", "endpoint", "endpoints", "addresses"}, ""}, // of clients
}

const (
	takesAddress    = "It takes HOST:PORT"
	takesSecretFile = "It takes the path of a file that contains the secret"
)

// suggestion is the setting that an unknown name probably means. Its zero value says that there is none.
type suggestion struct{ setting, note string }

// guess looks name up in the guesses for the known settings.
func guess(name string, known []string) suggestion {
	for _, g := range guesses {
		guessed := slices.ContainsFunc(g.names, func(n string) bool { return withoutDashes(n) == withoutDashes(name) })
		if guessed && slices.Contains(known, g.setting) {
			return suggestion{g.setting, g.note}
		}
	}
	return suggestion{}
}

// suggest looks for name among the known names of settings. It prefers no suggestion to an unrelated one.
func suggest(name string, known []string) suggestion {
	name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
	best := guess(name, known)
	if best.setting != "" {
		return best
	}
	// A name may have one typo in four letters.
	allowed := min(max(len(name)/4, 1), 3)
	for _, k := range known {
		if strings.TrimSuffix(k, "-file") == strings.TrimSuffix(name, "-file") {
			return suggestion{setting: k}
		}
		typos := distance(name, k)
		if typos <= allowed {
			best, allowed = suggestion{setting: k}, typos-1
		}
	}
	return best
}

func withoutDashes(name string) string { return strings.ReplaceAll(name, "-", "") }

// question is the end of an error message. spelled is the setting as the user would write it.
func (s suggestion) question(spelled string) string {
	if s.setting == "" {
		return ""
	}
	return strings.TrimSpace(": did you mean " + spelled + "? " + s.note)
}

var unknownFlag = regexp.MustCompile(`^unknown flag --([\w-]+)`)

// explainUnknownFlag replaces the parser's suggestions if the flag is another server's name for a setting.
func explainUnknownFlag(app *kong.Application, err error) error {
	match := unknownFlag.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	meant := guess(match[1], flagNames(app))
	if meant.setting == "" {
		return err
	}
	return fmt.Errorf("%s%s", match[0], meant.question("--"+meant.setting))
}

// shortFlags are the short flags that other servers have for a setting. The parser would suggest -h for each.
var shortFlags = map[string]suggestion{"-c": {setting: "config"}, "-p": {"listen", takesAddress}}

var (
	unknownShortFlag = regexp.MustCompile(`^unknown flag (-\w)\b`)
	// The parser would suggest the second flag as the value of the first.
	flagForValue  = regexp.MustCompile(`^(--[\w-]+): expected \w+ value but got "(--[\w-]+)`)
	extraAddress  = regexp.MustCompile(`^unexpected argument \S+:\d+\S*`)
	extraArgument = regexp.MustCompile(`^unexpected argument (.*)`)
	raftAsMode    = regexp.MustCompile(`^--replication must be .* but got "(?i:raft)"$`)
)

// explainUsage adds to an error of the parser what the user has probably meant.
func explainUsage(app *kong.Application, err error) error {
	text := err.Error()
	short := unknownShortFlag.FindStringSubmatch(text)
	flags := flagForValue.FindStringSubmatch(text)
	extra := extraArgument.FindStringSubmatch(text)
	switch {
	case short != nil:
		meant := shortFlags[short[1]]
		return errors.New(short[0] + cmp.Or(meant.question("--"+meant.setting), ": see stiled --help"))
	case flags != nil:
		return fmt.Errorf("%s has no value before %s: give one, or check that its shell variable is set", flags[1], flags[2])
	case extraAddress.MatchString(text):
		return fmt.Errorf("%w: give this node's address with --listen, and write the list of --peers with commas and no spaces", err)
	case extra != nil && fileLike(extra[1]):
		return fmt.Errorf("%w: for a settings file write --config %s", err, extra[1])
	case extra != nil:
		return fmt.Errorf("%w: stiled takes only flags, and runs in the foreground until you stop it; see stiled --help", err)
	case raftAsMode.MatchString(text):
		return fmt.Errorf(`%w: the mode that uses Raft is "quorum"`, err)
	}
	return explainUnknownFlag(app, err)
}

// distance returns the number of edits between a and b. An edit adds, removes or replaces a byte, or swaps two neighbours.
func distance(a, b string) int {
	d := make([][]int, len(a)+1) // between the prefixes of a and b
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			switch {
			case i == 0 || j == 0:
				d[i][j] = i + j
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				d[i][j] = 1 + min(d[i-1][j], d[i][j-1], d[i-2][j-2])
			default:
				d[i][j] = 1 + min(d[i-1][j], d[i][j-1], d[i-1][j-1])
			}
		}
	}
	return d[len(a)][len(b)]
}

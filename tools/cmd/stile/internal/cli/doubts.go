package cli

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/alecthomas/kong"
)

func givenFlags(command *kong.Context) map[string]int {
	given := map[string]int{}
	for _, p := range command.Path {
		if p.Flag != nil {
			given[p.Flag.Name]++
		}
	}
	return given
}

// warnOfDoubts warns of a command line that is valid, and probably does not do what was meant.
func (a *app) warnOfDoubts(command *kong.Context) {
	given := a.given
	for _, p := range command.Path {
		if p.Positional != nil && p.Positional.Name == "key" {
			if key := p.Positional.Target.String(); looksLikeAnother(key) {
				a.warn("warning: the key %+q is not UTF-8, or has an invisible character: it is another lock than the key that looks the same", key)
			}
		}
	}
	for _, list := range []string{"addrs", "admin"} {
		if given[list] > 1 {
			a.warn("warning: --%s is given %d times, and only the last one counts: write one list, with commas", list, given[list])
		}
	}
	if a.hasURL() {
		return // it gives the admin addresses too
	}
	_, set := os.LookupEnv("STILE_ADMIN_ADDRS")
	if ofNode := os.Getenv("STILE_ADMIN"); !set && given["admin"] == 0 && elsewhere(ofNode, a.Admin) &&
		slices.Contains([]string{"status", "keys", "break", "top"}, command.Selected().Name) {
		a.warn("warning: STILE_ADMIN is a variable of stiled, so stile asks %s: set STILE_ADMIN_ADDRS, or give --admin", a.Admin)
		return
	}
	// Only on a terminal, because a script on a node may rely on the default.
	asksDefault := !set && given["admin"] == 0 && slices.Contains([]string{"status", "keys", "history", "break"}, command.Selected().Name)
	if asksDefault && lacksDefaultNode(a.Addrs) && onTerminal(a.Err) {
		a.warn("warning: this command asks %s, whatever --addrs or STILE_ADDRS say: for other nodes, set STILE_ADMIN_ADDRS, or give --admin", a.Admin)
	}
}

// lacksDefaultNode reports whether no address of a list is that of a default node on this machine.
func lacksDefaultNode(addrs string) bool {
	for addr := range strings.SplitSeq(addrs, ",") {
		addr = strings.TrimSpace(addr)
		if !strings.Contains(addr, ":") {
			addr += ":5625"
		}
		if !elsewhere(addr, "127.0.0.1:5625") {
			return false
		}
	}
	return true
}

// looksLikeAnother reports whether a key has what an editor or another locale adds to it.
func looksLikeAnother(key string) bool {
	return !utf8.ValidString(key) || strings.ContainsFunc(key, func(r rune) bool {
		zeroWidth := r == '\ufeff' || r == '\u200b'
		unusualSpace := r >= utf8.RuneSelf && unicode.IsSpace(r)
		return zeroWidth || unusualSpace
	})
}

// elsewhere reports whether a node that listens at an address is not the one at a loopback address.
func elsewhere(listen, loopback string) bool {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return strings.Contains(listen, ":") // a list or a URL
	}
	if slices.Contains([]string{"", "0.0.0.0", "::", "localhost"}, host) {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port) != loopback
}

// splitKey returns a hint if words stand between KEY and --, as after an unquoted $KEY with a
// space. They may also be a command with a -- of its own: stile lock KEY rm -- FILE.
func (k *running) splitKey(name string) string {
	if slices.Index(k.Command, "--") < 1 {
		return ""
	}
	return fmt.Sprintf("the key is %q and the command is %q, which stands before --: a key has no spaces; if that is meant, write: stile %s KEY -- COMMAND…", keyInHint(k.Key), k.Command[0], name)
}

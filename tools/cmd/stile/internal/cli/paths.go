package cli

import (
	"os"
	"regexp"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/lazy"
)

// leftovers are what a shell would have removed from a path or replaced. YAML, systemd and
// docker --env-file pass them on.
var leftovers = []struct {
	in   func() *regexp.Regexp
	what string
}{
	{lazy.Regexp(`[\p{Cc}\x{FEFF}]`), "a control character, such as the CR of a Windows line end"},
	{lazy.Regexp(`^["'“‘]|["'”’]$`), "quotes, which count as part of the name"},
	{lazy.Regexp(`^~`), "a ~, which is not expanded"},
	{lazy.Regexp(`\$[{(A-Za-z_]|%[A-Za-z_]\w+%|^%[A-Za-z](/|$)`), "a variable, which is not expanded"},
	{lazy.Regexp(`^\s|\s$`), "a space at one end"},
	{lazy.Regexp(`\s#\s`), "a comment, which counts as part of the name"},
}

// leftover returns what a path has that is probably not meant as part of it, or "".
func leftover(path string) string {
	for _, l := range leftovers {
		if l.in().MatchString(path) {
			return l.what
		}
	}
	return ""
}

// checkPath refuses a path with a leftover, unless it exists as it is written. stiled has the same rule.
func checkPath(flag, path string) error {
	what := leftover(path)
	if _, err := os.Stat(path); err == nil || what == "" {
		return nil
	}
	if client.IsURL(path) {
		return misplacedURL(flag)
	}
	return failed(ExitFailure, "%s %q has %s, and nothing has that name: write the full path without that", flag, path, what)
}

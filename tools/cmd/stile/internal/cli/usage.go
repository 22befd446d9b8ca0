package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/spelling"
)

// withHelpFlag turns `stile help COMMAND` into `stile COMMAND --help`.
func withHelpFlag(args []string) []string {
	if len(args) == 0 || args[0] != "help" {
		return args
	}
	return append(slices.Clone(args[1:min(2, len(args))]), "--help")
}

// otherWords has the words of Redis and of other lock servers, by the beginning of the parser's error for them.
// The parser would suggest the nearest spelling, which is lock for unlock, and --tls for --ttl.
var otherWords = map[string][]string{
	"unexpected argument unlock": {"release"},
	"unexpected argument del":    {"release", "break"},
	"unexpected argument ttl":    {"keys"},
	"unexpected argument ping":   {"status"},
	"unknown flag --ttl":         {"--lease"},
	"unknown flag --timeout":     {"--wait", "--lease"},
	"unknown flag --host":        {"--addrs", "--admin"},
	"unknown flag --port":        {"--addrs", "--admin"},
}

// withAdvice adds to an error of the parser what the user has probably meant.
func withAdvice(err error) error {
	parse, ofParser := errors.AsType[*kong.ParseError](err)
	if !ofParser || parse.Context == nil {
		return err
	}
	mistake, _, _ := strings.Cut(err.Error(), ", did you mean")
	argument, isExtra := strings.CutPrefix(mistake, "unexpected argument ")
	_, notToken := strconv.ParseUint(argument, 10, 64)
	_, notDuration := spelling.Duration(argument)
	words := ownWords(parse.Context, mistake)
	switch {
	case mistake == "unknown flag --url" || mistake == "unknown flag --url-file":
		return fmt.Errorf("%s: %s", mistake, whereURLBelongs)
	case len(words) == 1:
		return fmt.Errorf("%s, did you mean %s?", mistake, words[0]) //nolint:staticcheck // worded like the parser's own suggestions
	case len(words) > 1:
		return fmt.Errorf("%s, did you mean one of %s?", mistake, strings.Join(words, ", ")) //nolint:staticcheck // as above
	case mistake == "missing flags: --token=N":
		return fmt.Errorf("%s: `stile keys` shows the token of each holder", mistake)
	case isExtra && notToken == nil && hasFlag(parse.Context, "--token"):
		return fmt.Errorf("%s: for a token, write --token %s", mistake, argument)
	case isExtra && notDuration == nil && hasFlag(parse.Context, "--lease"):
		return fmt.Errorf("%s: for a lease, write --lease %s", mistake, argument)
	}
	return err
}

// ownWords returns Stile's words for a mistake in quotes, without the flags that the command lacks.
func ownWords(command *kong.Context, mistake string) (words []string) {
	for _, word := range otherWords[mistake] {
		if !strings.HasPrefix(word, "--") || hasFlag(command, word) {
			words = append(words, strconv.Quote(word))
		}
	}
	return words
}

func hasFlag(command *kong.Context, flag string) bool {
	return slices.ContainsFunc(command.Flags(), func(f *kong.Flag) bool { return "--"+f.Name == flag })
}

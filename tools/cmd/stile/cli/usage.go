package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// withHelpFlag turns `stile help COMMAND` into `stile COMMAND --help`.
func withHelpFlag(args []string) []string {
	if len(args) == 0 || args[0] != "help" {
		return args
	}
	return append(slices.Clone(args[1:min(2, len(args))]), "--help")
}

// otherWords has the words of other lock servers, by the beginning of the parser's error for them.
// The parser would suggest the nearest spelling, which is lock for unlock, and --tls for --ttl.
var otherWords = map[string]string{
	"unexpected argument unlock": "release",
	"unknown flag --ttl":         "--lease",
}

// withOwnWord corrects the suggestion in an error of the parser.
func withOwnWord(err error) error {
	_, ofParser := errors.AsType[*kong.ParseError](err)
	if !ofParser {
		return err
	}
	mistake, _, _ := strings.Cut(err.Error(), ", did you mean")
	word, known := otherWords[mistake]
	if !known {
		return err
	}
	return fmt.Errorf("%s, did you mean %q?", mistake, word) //nolint:staticcheck // worded like the parser's own suggestions
}

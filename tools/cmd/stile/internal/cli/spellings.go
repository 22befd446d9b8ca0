package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/spelling"
)

// parseAnySpelling parses a command line whose flags may be spelled like --no_wait. Only the parser knows where
// the arguments of a job begin, so a flag is renamed to its documented spelling only after the parser has refused it.
func parseAnySpelling(c *CLI, args []string, opts ...kong.Option) (*kong.Kong, *kong.Context, error) {
	args = slices.Clone(args)
	opts = append(opts, withoutOtherCommands(args)...)
	corrected := map[string][]string{}
	for {
		*c = CLI{}
		parser, err := New(c, opts...)
		if err != nil {
			panic(err) // the tags are wrong
		}
		command, err := parser.Parse(args)
		if err == nil {
			return parser, command, checkSpellings(corrected, givenFlags(command))
		}
		typed, name := otherSpelling(err)
		at := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg+"=", "--"+typed+"=") })
		if typed == name || at < 0 {
			return parser, command, withoutURL(err)
		}
		args[at] = strings.Replace(args[at], typed, name, 1)
		corrected[name] = append(corrected[name], typed)
	}
}

// otherSpelling returns the flag that the parser has refused as unknown, and the documented spelling of that flag, such
// as no_wait and no-wait. The two results are equal if there is nothing to correct.
//
// Kong names the unknown flag only in the text of its error: "unknown flag --no_wait, did you mean …".
func otherSpelling(err error) (typed, name string) {
	parse, ofParser := errors.AsType[*kong.ParseError](err)
	mistake, _, _ := strings.Cut(err.Error(), ", did you mean")
	typed, isFlag := strings.CutPrefix(mistake, "unknown flag --")
	if !ofParser || parse.Context == nil || !isFlag {
		return "", ""
	}
	var names []string
	for _, flag := range parse.Context.Flags() {
		names = append(names, flag.Name)
	}
	return typed, spelling.Name(typed, names)
}

// checkSpellings refuses a flag that is given in two spellings, such as --no-wait and --no_wait.
//
// Both maps have a flag's documented name as their key. corrected has an entry for each time that the flag was typed in
// another spelling. given counts how often the flag was given in any spelling.
func checkSpellings(corrected map[string][]string, given map[string]int) error {
	for name, typed := range corrected {
		hasDocumentedSpelling := len(typed) != given[name]
		hasTwoOtherSpellings := slices.Min(typed) != slices.Max(typed)
		if hasDocumentedSpelling || hasTwoOtherSpellings {
			return fmt.Errorf("--%s is given in two spellings, one of which is --%s: remove one of them", name, typed[0])
		}
	}
	return nil
}

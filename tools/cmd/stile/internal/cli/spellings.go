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
// the arguments of a job begin, so a flag gets the name of the manual only after the parser has refused it.
func parseAnySpelling(c *CLI, args []string, opts ...kong.Option) (*kong.Kong, *kong.Context, error) {
	args = slices.Clone(args)
	typedAs := map[string][]string{}
	for {
		*c = CLI{}
		parser, err := New(c, opts...)
		if err != nil {
			panic(err) // the tags are wrong
		}
		command, err := parser.Parse(args)
		if err == nil {
			return parser, command, checkSpellings(typedAs, givenFlags(command))
		}
		typed, name := otherSpelling(err)
		at := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg+"=", "--"+typed+"=") })
		if typed == name || at < 0 {
			return parser, command, err
		}
		args[at] = strings.Replace(args[at], typed, name, 1)
		typedAs[name] = append(typedAs[name], typed)
	}
}

// otherSpelling returns the unknown flag of an error, and the flag that it means. They are equal if there is none.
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

// checkSpellings refuses a flag that is given in two spellings. typedAs lacks the spelling of the manual.
func checkSpellings(typedAs map[string][]string, given map[string]int) error {
	for name, typed := range typedAs {
		if len(typed) != given[name] || slices.Min(typed) != slices.Max(typed) {
			return fmt.Errorf("--%s is given in two spellings, one of which is --%s: remove one of them", name, typed[0])
		}
	}
	return nil
}

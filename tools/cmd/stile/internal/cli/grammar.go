package cli

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/alecthomas/kong"
)

// withoutOtherCommands spares the start of a job the grammar of all other commands, which kong would build
// by reflection at each start. Only checkEnviron may need them.
func withoutOtherCommands(args []string) []kong.Option {
	if len(args) == 0 || !slices.Contains([]string{"lock", "once", "lead"}, args[0]) {
		return nil
	}
	var others []string
	for field := range reflect.TypeFor[CLI]().Fields() {
		_, isCommand := field.Tag.Lookup("cmd")
		if isCommand && !strings.EqualFold(field.Name, args[0]) {
			others = append(others, field.Name)
		}
	}
	return []kong.Option{kong.IgnoreFields(`^CLI\.(?:` + strings.Join(others, "|") + `)$`)}
}

// allCommands returns the grammar of the whole program.
var allCommands = sync.OnceValue(func() *kong.Application {
	parser, err := New(new(CLI))
	if err != nil {
		panic(err) // the tags are wrong
	}
	return parser.Model
})

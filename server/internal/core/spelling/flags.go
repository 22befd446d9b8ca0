package spelling

import (
	"fmt"
	"slices"
	"strings"
)

// Flags gives the flags of stiled their known names, and refuses a flag in two spellings. Each argument that begins
// with -- is a flag, because the parser takes none for a value.
func Flags(args, known []string) ([]string, error) {
	args = slices.Clone(args)
	typedAs := map[string]string{}
	for i, arg := range args {
		typed, _, _ := strings.Cut(arg, "=")
		if !strings.HasPrefix(typed, "--") {
			continue
		}
		flag := "--" + Name(typed[2:], known)
		if typedAs[flag] != "" && typedAs[flag] != typed {
			return nil, fmt.Errorf("%s and %s are one setting: remove one of them", typedAs[flag], typed)
		}
		typedAs[flag] = typed
		args[i] = flag + arg[len(typed):]
	}
	return args, nil
}

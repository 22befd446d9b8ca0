package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// oldFlags registers the flags of the analyzers that the release 37bce33 had besides today's,
// unless the arguments ask for help.
func oldFlags(args []string) {
	if len(args) == 0 || slices.Contains([]string{"help", "-h", "-help", "--help"}, args[0]) {
		return
	}
	for name, instead := range map[string]string{
		"droppederr": "use errcheck", "deafdo": "remove the flag", "directive": "remove the flag",
	} {
		flag.BoolFunc(name, "deprecated", func(value string) error {
			_, err := strconv.ParseBool(value)
			if err == nil && !forDependency(args[len(args)-1]) {
				fmt.Fprintf(os.Stderr, "stilevet: -%s has no effect, because the analyzer was removed: %s\n", name, instead)
			}
			return err
		})
	}
}

// forDependency reports whether go vet has started this process for a package that the user did
// not name. It does that for each of them.
func forDependency(file string) bool {
	if !strings.HasSuffix(file, ".cfg") {
		return false
	}
	var unit struct{ VetxOnly bool }
	text, err := os.ReadFile(file)
	return err == nil && json.Unmarshal(text, &unit) == nil && unit.VetxOnly
}

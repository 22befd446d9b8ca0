package config

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/google/go-cmp/cmp"
)

var rewrite = flag.Bool("rewrite", false, "write the settings into the operators' document")

const (
	reference       = "../../../../docs/configuration.md"
	settingsBegin   = "<!-- settings: begin, written by go test ./internal/settings/config -run TestReference -rewrite -->\n"
	settingsEnd     = "<!-- settings: end -->\n"
	settingsHeading = "| setting | description |\n| --- | --- |\n"
)

// flagsInHelp finds the flags in a help text. The table names them as settings, without the dashes.
var flagsInHelp = regexp.MustCompile(`--([a-z-]+)`)

// TestReference keeps the operators' table of settings equal to the help texts.
func TestReference(t *testing.T) {
	parser, err := kong.New(new(Config), kong.DefaultEnvars("STILE"),
		kong.NamedMapper("failback-delay", kong.MapperFunc(readFailback)),
		kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(readDuration)))
	if err != nil {
		t.Fatal(err)
	}
	table := settingsHeading
	for _, f := range parser.Model.Flags {
		if len(f.Envs) > 0 && f.Name != "config" { // the others are no settings of a node
			help := flagsInHelp.ReplaceAllString(f.Help, "`$1`")
			table += fmt.Sprintf("| `%s` | %s |\n", f.Name, strings.ReplaceAll(help, "|", `\|`))
		}
	}

	text, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok1 := strings.Cut(string(text), settingsBegin)
	now, after, ok2 := strings.Cut(rest, settingsEnd)
	if !ok1 || !ok2 {
		t.Fatalf("%s has no table between %q and %q", reference, settingsBegin, settingsEnd)
	}
	if *rewrite {
		if err := os.WriteFile(reference, []byte(before+settingsBegin+table+settingsEnd+after), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(table, now); diff != "" {
		t.Errorf("%s is out of date: run the command that stands there. -want +got:\n%s", reference, diff)
	}
}

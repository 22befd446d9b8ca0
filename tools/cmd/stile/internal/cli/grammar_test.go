package cli

import (
	"io"
	"strings"
	"testing"
)

func TestAJobHasOnlyItsOwnGrammar(t *testing.T) {
	for _, line := range []string{"lock k true", "once k --every 1h true", "lead k true"} {
		parser, _, err := parseAnySpelling(new(CLI), strings.Fields(line))
		if err != nil {
			t.Fatal(err)
		}
		if commands := len(parser.Model.Children); commands != 1 {
			t.Errorf("%s: the grammar has %d commands, want 1", line, commands)
		}
		err = checkEnviron(parser.Model, []string{"STILE_ADDRS=a", "STILE_SOFT=1"}, io.Discard)
		if err == nil || !strings.Contains(err.Error(), "no variable for --soft") {
			t.Errorf("%s: a variable for the flag of another command gives %v", line, err)
		}
	}
}

package suite

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/features"
)

func TestEachIDSelectsItsScenario(t *testing.T) {
	for _, files := range []fs.FS{features.Basic(), features.Server(), features.Client(), features.Cluster()} {
		all, err := Scenarios(files)
		if err != nil {
			t.Fatal(err)
		}
		for _, pasted := range all {
			if err := CheckTags(pasted.ID); err != nil {
				t.Error(err)
			}
			for _, s := range all {
				if s.Selected(pasted.ID) != (s == pasted) {
					t.Errorf("%s selects %s: %v", pasted.ID, s.ID, s != pasted)
				}
			}
		}
	}
}

func TestTheListOfFailuresRunsThemAgain(t *testing.T) {
	first, err := Run(t.Context(), small(outcomes, register), Config{Tags: "@S-1.1-passes,@S-1.1-fails,@S-1.1-rows"})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	report.NewTerminal(&out, false).End(first)
	word := regexp.MustCompile(`(?m)^failed: (\S+)$`).FindStringSubmatch(out.String())
	if word == nil {
		t.Fatalf("the failures are not one word of a shell:\n%s", &out)
	}
	second, err := Run(t.Context(), small(outcomes, register), Config{Tags: word[1]})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"S-1.1-fails": "failed: expected this seen that", "S-1.1-rows/bad": "failed: expected good seen bad"}
	if diff := cmp.Diff(want, outcomesOf(second)); diff != "" {
		t.Error(diff)
	}
}

package client

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/features"
)

// Package certify tests the steps with correct clients, and mutants/client with
// wrong ones.
func TestFeatureFiles(t *testing.T) {
	for _, p := range suite.Lint(features.Client()) {
		t.Error(p)
	}
}

// An author of a safe client reads only the clauses of SPEC.md 17.3.
func TestSpecListsTheClausesOfSafe(t *testing.T) {
	spec, err := os.ReadFile("../../../protocol/SPEC.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(spec), "\n### 17.3 ")
	section, _, _ = strings.Cut(section, "\n#")
	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([\d., ]+) \|`).FindAllStringSubmatch(section, -1) {
		listed = append(listed, strings.Split(row[1], ", ")...)
	}
	all, err := suite.Scenarios(features.Client())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		if s.Has("safe") && (!s.Must || !slices.Contains(listed, s.Clause)) {
			t.Errorf("%s is only advice, or its clause is not among %v", s.ID, listed)
		}
	}
}

func TestATesteeThatAcquiresAndRenewsIsJudgedForSafety(t *testing.T) {
	for listed, want := range map[string]string{
		`"safe","basic","renew"`: "safe", `"keep","core","safe"`: "safe keep core", `"core","keep"`: "safe core keep", `"core"`: "core", `"basic"`: "",
	} {
		target, err := Half(listing(listed)).Prepare(t.Context())
		if got := strings.Join(target.Judged, " "); err != nil || got != want {
			t.Errorf("%s: judged %q, want %q: %v", listed, got, want, err)
		}
	}
}

func TestSafeAloneTriesWhatTheTesteeLists(t *testing.T) {
	for listed, want := range map[string]string{
		`"safe"`:                         "C-13.11-blocked C-13.32-not-granted C-13.32-renewal-refused C-9.8-fork",
		`"safe","block","enter","renew"`: "C-9.8-fork",
		`"safe","fork","forget"`:         "C-13.11-blocked C-13.32-not-granted",
	} {
		// A run that is interrupted at its beginning has chosen its scenarios.
		ctx, interrupt := context.WithCancel(t.Context())
		run, err := suite.Run(ctx, Half(listing(listed)), suite.Config{Profiles: []string{"safe"}, Begin: func(*report.Run) { interrupt() }})
		interrupt()
		if err != nil {
			t.Fatal(err)
		}
		leftOut := []string{"C-13.11-blocked", "C-13.32-not-granted", "C-13.32-renewal-refused", "C-9.8-fork"}
		leftOut = slices.DeleteFunc(leftOut, func(id string) bool { return run.LeftOut[id] == "" })
		if got := strings.Join(leftOut, " "); got != want {
			t.Errorf("%s: left out %q, want %q", listed, got, want)
		}
	}
}

// listing is a testee that only lists these profiles.
func listing(profiles string) testee.Program {
	return testee.Func{Run: func(in io.Reader, out io.Writer) {
		_, _ = fmt.Fprintf(out, `{"stile_testee":1,"client":"x","profiles":[%s]}`+"\n", profiles)
		_, _ = io.Copy(io.Discard, in)
	}}
}

package client

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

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
		program := testee.Func{Run: func(in io.Reader, out io.Writer) {
			fmt.Fprintf(out, `{"stile_testee":1,"client":"x","profiles":[%s]}`+"\n", listed)
			_, _ = io.Copy(io.Discard, in)
		}}
		target, err := Half(program).Prepare(t.Context())
		if got := strings.Join(target.Judged, " "); err != nil || got != want {
			t.Errorf("%s: judged %q, want %q: %v", listed, got, want, err)
		}
	}
}

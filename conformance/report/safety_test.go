package report

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"
)

// clientRun has a scenario of core, and one of core and safe.
func clientRun(safe Outcome, profiles ...string) *Run {
	return &Run{Half: "client", Complete: true, Profiles: profiles, Scenarios: []*Scenario{
		{ID: "C-1.1-a", Profile: "core", Must: true, Outcome: Passed},
		{ID: "C-1.1-b", Profile: "core", Must: true, Outcome: safe, Tags: []string{Safe}},
	}}
}

func written(t *testing.T, write func(io.Writer, *Run) error, run *Run) string {
	t.Helper()
	var out bytes.Buffer
	if err := write(&out, run); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func terminal(w io.Writer, run *Run) error {
	NewTerminal(w, false).End(run)
	return nil
}

func TestEachReportSaysWhetherSafetyWasChecked(t *testing.T) {
	partial := clientRun(Passed, Safe, "core")
	partial.Complete = false
	basic := &Run{Half: "basic", Complete: true, Profiles: []string{"basic"}, Scenarios: []*Scenario{{Profile: "basic", Must: true, Outcome: Passed}}}
	for name, c := range map[string]struct {
		run                *Run
		field, note, badge string
	}{
		"safe":       {clientRun(Passed, Safe, "core"), "passed", "Safety was checked: ", ">safe · core<"},
		"core alone": {clientRun(Passed, "core"), "not checked", "Safety was NOT checked", ">core · safety not checked<"},
		"basic":      {basic, "not checked", "Safety was NOT checked", ">basic · safety not checked<"},
		"failed":     {clientRun(Failed, Safe, "core"), "failed", "NOT safe", ">not safe<"},
		"excused":    {clientRun(KnownFailure, Safe), "failed", "NOT safe", ">not safe<"},
		"too busy":   {clientRun(NotJudged, Safe), "not checked", "Safety was NOT checked", ">not certified<"},
		"partial":    {partial, "not checked", "Safety was NOT checked", ">not certified<"},
	} {
		for _, r := range []struct {
			write func(io.Writer, *Run) error
			want  string
		}{{terminal, c.note}, {HTML, c.note}, {WriteCertificate, `"safety": "` + c.field + `"`}, {Badge, c.badge}} {
			text := written(t, r.write, c.run)
			if !strings.Contains(text, r.want) {
				t.Errorf("%s: no %q in\n%s", name, r.want, text)
			}
			if strings.Contains(text, byHand[0]) != (name == "safe" && r.want != c.badge) {
				t.Errorf("%s: the checks by hand belong to a passed run:\n%s", name, text)
			}
		}
	}
}

func TestAClusterIsCertifiedOnlyForWhatWasChecked(t *testing.T) {
	clusterRun := func(keep Outcome, profiles ...string) *Run {
		return &Run{Half: "cluster", Complete: true, Profiles: profiles, Scenarios: []*Scenario{
			{ID: "N-1.1-a", Profile: "cluster", Must: true, Outcome: Passed},
			{ID: "N-1.1-b", Profile: "keep", Must: true, Outcome: keep, Tags: []string{Safe}},
		}}
	}
	for _, c := range []struct {
		run         *Run
		badge, note string
	}{
		{clusterRun(Passed, "cluster", Safe, "keep"), ">cluster · safe<", "the cluster passed the profile safe.\nThe suite can't test the following, so check these by hand:\n  - " + clusterByHand[0]},
		{clusterRun(Passed, "cluster", "keep"), ">cluster · safety not checked<", "NOT checked, so this cluster"},
		{clusterRun(Failed, "cluster", Safe, "keep"), ">not safe<", "the cluster is NOT safe"},
	} {
		if badge := written(t, Badge, c.run); !strings.Contains(badge, c.badge) {
			t.Errorf("no %q in %s", c.badge, badge)
		}
		if shown := written(t, terminal, c.run); !strings.Contains(shown, c.note) || !strings.Contains(shown, "keep     in part") {
			t.Errorf("no %q, or keep is not shown as checked in part:\n%s", c.note, shown)
		}
		if certificate := written(t, WriteCertificate, c.run); strings.Contains(certificate, `"name": "keep"`) {
			t.Errorf("keep is listed:\n%s", certificate)
		}
		forged := NewCertificate(c.run)
		forged.Profiles = append(forged.Profiles, sum("keep", forged.Results))
		known := map[string]Known{"N-1.1-a": {Profile: "cluster", Must: true}, "N-1.1-b": {Profile: "keep", Must: true, Safe: true}}
		if problems := forged.Verify("", known); len(problems) != 1 || !strings.HasPrefix(problems[0], "profile keep") {
			t.Errorf("keep was added, and verify says %q", problems)
		}
	}
}

func TestAServerHasNoWordOnSafety(t *testing.T) {
	run := clientRun(Passed, "core")
	run.Half = "server"
	for _, write := range []func(io.Writer, *Run) error{terminal, HTML, WriteCertificate, Badge} {
		if text := written(t, write, run); strings.Contains(strings.ToLower(text), "safety") {
			t.Error(text)
		}
	}
}

func TestACertifiedServerHasChecksByHand(t *testing.T) {
	for outcome, want := range map[Outcome]bool{Passed: true, Failed: false} {
		run := clientRun(outcome, "core")
		run.Half = "server"
		for _, write := range []func(io.Writer, *Run) error{terminal, HTML, WriteCertificate} {
			if text := written(t, write, run); strings.Contains(text, serverByHand[0]) != want {
				t.Errorf("%s:\n%s", outcome, text)
			}
		}
	}
}

func TestSafetyCannotBeClaimed(t *testing.T) {
	known := map[string]Known{"C-1.1-a": {Profile: "core", Must: true}, "C-1.1-b": {Profile: "core", Must: true, Safe: true}}
	if problems := NewCertificate(clientRun(Passed, Safe, "core")).Verify("", known); problems != nil {
		t.Fatal(problems)
	}
	for want, forge := range map[string]func(*Certificate){
		"safety is marked as": func(c *Certificate) { c.Safety = "passed" },
		"wrong profile":       func(c *Certificate) { c.Results[1].Safe = false },
		"has no result for C-1.1-b": func(c *Certificate) {
			c.Results = c.Results[:1]
			c.Profiles[0].Passed = true
		},
	} {
		c := NewCertificate(clientRun(Failed, Safe))
		forge(c)
		if got := strings.Join(c.Verify("", known), "\n"); !strings.Contains(got, want) {
			t.Errorf("no %q in %q", want, got)
		}
	}
}

func TestTheGuideHasTheChecksByHand(t *testing.T) {
	for _, c := range []struct {
		page   string
		checks []string
	}{{"internals/writing-a-client.md", byHand}, {"conformance.md", serverByHand}, {"conformance.md", clusterByHand}} {
		page, checks := c.page, c.checks
		guide, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		if list := "\n\n- " + strings.Join(checks, "\n- ") + "\n\n"; !strings.Contains(string(guide), list) {
			t.Errorf("%s lacks this list:%s", page, list)
		}
	}
}

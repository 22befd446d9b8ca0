package main

import (
	"encoding/json"
	"flag"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

var rewrite = flag.Bool("rewrite", false, "record the scenarios of this version of the suite in scenarios.json")

// withEdition appends the edition of feature files, unless it is the half's latest.
func withEdition(t *testing.T, editions []edition, version, half string, files fs.FS) []edition {
	t.Helper()
	now, digest, err := currentLabels(files)
	if err != nil {
		t.Fatal(err)
	}
	before, latest := labels{}, ""
	for _, e := range editions {
		if e.Half == half {
			before.apply(e)
			latest = e.Features
		}
	}
	changes := maps.Clone(now)
	for id, label := range before {
		changes[id] = now[id]
		if now[id] == label {
			delete(changes, id)
		}
	}
	if digest == latest && len(changes) == 0 {
		return editions
	}
	return append(editions, edition{Suite: version, Half: half, Features: digest, Changes: changes})
}

func writeHistory(t *testing.T, editions []edition) {
	t.Helper()
	text, err := json.MarshalIndent(editions, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("scenarios.json", append(text, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}

// The next version of the suite needs the record, to verify the certificates of this one.
func TestScenariosAreRecorded(t *testing.T) {
	var editions []edition
	if err := json.Unmarshal(history, &editions); err != nil {
		t.Fatal(err)
	}
	if *rewrite {
		editions = slices.DeleteFunc(editions, func(e edition) bool { return e.Suite == suite.CurrentVersion() })
	}
	recorded := len(editions)
	for _, half := range slices.Sorted(maps.Keys(halves())) {
		editions = withEdition(t, editions, suite.CurrentVersion(), half, halves()[half])
	}
	if *rewrite {
		writeHistory(t, editions)
	} else if len(editions) > recorded {
		t.Errorf("scenarios.json lacks the %s scenarios: raise suite.CurrentVersion, and run this test with -rewrite", editions[recorded].Half)
	}
}

func TestVerifySaysWhatSafeHasLeftOut(t *testing.T) {
	all, digest, err := currentLabels(halves()["client"])
	if err != nil {
		t.Fatal(err)
	}
	run := &report.Run{
		Suite: suite.CurrentVersion(), Half: "client", Digest: digest, Complete: true, Profiles: []string{report.Safe},
		LeftOut: map[string]string{"C-9.8-fork": "it has no fork"},
	}
	for id, k := range all.known() {
		if k.Safe && run.LeftOut[id] == "" {
			run.Scenarios = append(run.Scenarios, &report.Scenario{ID: id, Profile: k.Profile, Must: true, Tags: []string{report.Safe}, Outcome: report.Passed})
		}
	}
	file := filepath.Join(t.TempDir(), "certificate.json")
	if err := write(file, run, report.WriteCertificate); err != nil {
		t.Fatal(err)
	}
	out, code := program(t, "verify", file)
	if code != 0 || !strings.Contains(out, "passed the profile safe.\n  left out: C-9.8-fork, because it has no fork\n") {
		t.Errorf("exit %d:\n%s", code, out)
	}
}

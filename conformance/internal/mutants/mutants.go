// Package mutants shows that the suite can fail: it runs scenarios against
// servers, nodes and clients that break one rule each, and compares what they
// fail with what they should. The mutants are in the packages below.
package mutants

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/conformance/internal/mutants/internal/record"
	"github.com/stile-lock/stile/conformance/internal/tcp"
	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
)

var (
	matrix  = flag.Bool("matrix", false, "run every scenario against every mutant, not only its own and the smoke set")
	table   = flag.String("table", "", "write what each mutant fails to this file")
	rewrite = flag.Bool("rewrite", false, "run every scenario, and write what each mutant fails to fails.txt")
	only    = flag.String("mutants", "", "run only these, separated by commas")
)

// looks is how often a scenario is judged again while the machine is too busy for a
// verdict. Then the test fails.
const looks = 5

// Mutant is a target that is wrong in one rule.
type Mutant struct {
	Name   string
	Clause string // of SPEC.md, that it breaks
	// Fails are the ids of all scenarios that it fails, @must and @should. An
	// id stands for some row or all rows of its outline unless it names one.
	// The first was made for the rule. The tables name only that one; the others
	// come from the generated fails.txt beside each table.
	Fails []string
	// Sometimes lists scenarios whose result depends on chance, such as which node is
	// asked first, or where a read ends.
	Sometimes []string
}

// expects reports whether the mutant is to fail a scenario, or may.
func (m *Mutant) expects(id string) bool {
	return listed(m.Fails, id) || listed(m.Sometimes, id)
}

// listed reports whether an entry of the list stands for the scenario.
func listed(list []string, id string) bool {
	return slices.ContainsFunc(list, func(want string) bool { return stands(want, id) })
}

func stands(want, id string) bool { return id == want || outline(id) == want }

func outline(id string) string {
	o, _, _ := strings.Cut(id, "/")
	return o
}

// Matrix runs scenarios against mutants.
type Matrix struct {
	Mutants []Mutant
	// Open makes the half that judges a mutant.
	Open func(m *Mutant) (suite.Half, error)
	// Smoke lists quick, broad scenarios that run against every mutant. They show when
	// a mutant breaks more than its rule.
	Smoke []string
	// Mixed is a scenario with a random workload that checks many rules at once. Whether a mutant of another rule fails
	// it depends on chance, so it runs only against the mutants that name it.
	Mixed string
	// Own is how many of a mutant's own scenarios are run, the first ones; 0
	// for all.
	Own int
	// Witnesses adds to them, so that each scenario that any mutant fails is run
	// against one such mutant.
	Witnesses bool
	// Record is the file that -rewrite updates.
	Record string
	// At is how many mutants run at once, and Concurrency how many scenarios
	// of each.
	At, Concurrency int
	// Unjudged allows scenarios that can't be judged for a reason other than timing,
	// such as a missing option.
	Unjudged bool
}

// Run runs each mutant against its own scenarios and the smoke set, or with
// -matrix against all: it fails exactly those that its entry lists.
func (x *Matrix) Run(t *testing.T) {
	var chosen []*Mutant
	for i := range x.Mutants {
		if *only == "" || slices.Contains(strings.Split(*only, ","), x.Mutants[i].Name) {
			chosen = append(chosen, &x.Mutants[i])
		}
	}
	firsts := make([]judged, len(chosen))
	x.each(x.At, len(chosen), func(i int) {
		tags := ""
		if !everything() {
			tags = Tags(slices.Concat(x.own(chosen[i]), x.Smoke))
		}
		firsts[i] = x.judge(t, chosen[i], tags, false)
	})
	// Running many mutants at once causes delays. So repeat the scenarios with
	// unexpected results, with the timing check, until the machine is punctual.
	seconds := make([]judged, len(chosen))
	x.each(4, len(chosen), func(i int) {
		second := judged{failed: map[string]string{}, unclear: x.unexpected(chosen[i], firsts[i])}
		if len(second.unclear) > 0 {
			t.Logf("%s: judging %v again", chosen[i].Name, second.unclear)
		}
		for look := 0; look < looks && len(second.unclear) > 0; look++ {
			j := x.judge(t, chosen[i], Tags(second.unclear), true)
			maps.Copy(second.failed, j.failed)
			// The other rows of an outline ran too, and have their verdicts already.
			second.unclear = slices.DeleteFunc(j.unclear, func(id string) bool { return !listed(second.unclear, id) })
			second.problems = append(second.problems, j.problems...)
		}
		seconds[i] = second
	})

	failed := map[string][]string{}
	for i, m := range chosen {
		t.Run(m.Name, func(t *testing.T) {
			failed[m.Name] = x.compare(t, m, firsts[i], seconds[i])
			if len(failed[m.Name]) == 0 {
				t.Error("it was not caught")
			}
		})
	}
	if *rewrite && x.Record != "" {
		lines := map[string][]string{}
		for i, m := range chosen {
			lines[m.Name] = x.observed(m, firsts[i], seconds[i])
		}
		if err := record.Update(x.Record, lines, *only != ""); err != nil {
			t.Error(err)
		}
	}
	if *table != "" {
		var rows []string
		for _, m := range chosen {
			slices.Sort(failed[m.Name])
			rows = append(rows, fmt.Sprintf("| %s | %s | %s |", m.Name, m.Clause, strings.Join(slices.Compact(failed[m.Name]), ", ")))
		}
		text := "| mutant | breaks | fails |\n| --- | --- | --- |\n" + strings.Join(rows, "\n") + "\n"
		if err := os.WriteFile(*table, []byte(text), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// everything reports whether all scenarios run against each mutant.
func everything() bool { return *matrix || *rewrite }

// own are the scenarios of the mutant that are run.
func (x *Matrix) own(m *Mutant) []string {
	if everything() || x.Own == 0 {
		return m.Fails
	}
	var ids []string
	for i, id := range m.Fails {
		if i < x.Own || x.Witnesses && x.witness(id) == m.Name {
			ids = append(ids, id)
		}
	}
	return ids
}

// witness names the mutant that shows that a scenario can fail: one that runs it anyway, or else the one that
// fails the fewest others.
func (x *Matrix) witness(id string) (name string) {
	fewest := 0
	for _, m := range x.Mutants {
		switch i := slices.Index(m.Fails, id); {
		case i < 0:
		case i < x.Own:
			return m.Name
		case name == "" || len(m.Fails) < fewest:
			name, fewest = m.Name, len(m.Fails)
		}
	}
	return name
}

// observed is the mutant's line in the record. A surprise that the second run confirms adds or removes an id. If the
// two runs disagree, the result depends on chance.
func (x *Matrix) observed(m *Mutant, first, second judged) (line []string) {
	for _, id := range m.Sometimes {
		line = append(line, id+record.Chance)
	}
	for _, id := range m.Fails[min(1, len(m.Fails)):] {
		switch {
		case contains(first.failed, id), slices.ContainsFunc(second.unclear, func(row string) bool { return stands(id, row) }):
			line = append(line, id)
		case contains(second.failed, id):
			line = append(line, id+record.Chance)
		}
	}
	for id := range first.failed {
		switch {
		case m.expects(id):
		case contains(second.failed, id):
			line = append(line, id)
		default:
			line = append(line, id+record.Chance)
		}
	}
	return line
}

// each calls do n times, at most at of them at once. The calls mostly wait, so at
// may exceed the number of cores.
func (x *Matrix) each(at, n int, do func(i int)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, at)
	for i := range n {
		running.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			do(i)
		})
	}
	running.Wait()
}

// unexpected are the scenarios that a mutant failed and should not have, or
// passed and should not have.
func (x *Matrix) unexpected(m *Mutant, got judged) (ids []string) {
	for id := range got.failed {
		if !m.expects(id) {
			ids = append(ids, id)
		}
	}
	for _, want := range x.own(m) {
		if !contains(got.failed, want) {
			ids = append(ids, want)
		}
	}
	return ids
}

// compare reports the results that were unexpected in both runs. It returns the
// scenarios that the mutant failed.
func (x *Matrix) compare(t *testing.T, m *Mutant, first, second judged) (failed []string) {
	t.Helper()
	for id := range first.failed {
		if m.expects(id) {
			failed = append(failed, id)
		}
	}
	for id, why := range second.failed {
		failed = append(failed, id)
		if !m.expects(id) {
			t.Errorf("it breaks %s, and also failed %s%s: %s", m.Clause, id, x.advice(m), why)
		}
	}
	for _, want := range x.unexpected(m, first) {
		switch {
		case contains(second.failed, want):
		case slices.ContainsFunc(second.unclear, func(id string) bool { return stands(want, id) }):
			t.Errorf("%s has no verdict after %d runs: this machine is too busy to measure time", want, looks)
		case m.expects(want):
			t.Errorf("it breaks %s, and passed %s", m.Clause, want)
		}
	}
	for _, p := range slices.Concat(first.problems, second.problems) {
		t.Error(p)
	}
	return failed
}

// advice says how to accept a result that is right.
func (x *Matrix) advice(m *Mutant) string {
	switch {
	case x.Record == "":
		return ""
	case *rewrite:
		return " (" + x.Record + " now says so: review the difference)"
	}
	return " (if it should, run this test with -rewrite -mutants " + m.Name + ")"
}

func contains(got map[string]string, want string) bool {
	for id := range got {
		if stands(want, id) {
			return true
		}
	}
	return false
}

// Tags chooses the scenarios with the ids, with all rows of their outlines.
func Tags(ids []string) string {
	var tags []string
	for _, id := range ids {
		tags = append(tags, "@"+outline(id))
	}
	slices.Sort(tags)
	return strings.Join(slices.Compact(tags), ",")
}

// judged holds the results of one mutant.
type judged struct {
	failed   map[string]string // with the reasons
	unclear  []string          // not judged, because the machine was busy
	problems []string
}

func (x *Matrix) judge(t *testing.T, m *Mutant, tags string, alone bool) (j judged) {
	config := suite.Config{Tags: tags, Concurrency: x.Concurrency, SleepOff: time.Hour}
	if tags == "" && x.Mixed != "" && !listed(m.Fails, x.Mixed) {
		config.Tags = "~@" + x.Mixed
	}
	if alone {
		config.Concurrency, config.SleepOff = 1, suite.SleepOff
	}
	run, err := runSuite(t, config, func() (suite.Half, error) {
		half, err := x.Open(m)
		if err == nil && !alone {
			half.FS, err = relaxed(half.FS, tags)
		}
		return half, err
	})
	if err != nil {
		j.problems = append(j.problems, err.Error())
		return j
	}
	j.failed = map[string]string{}
	for _, s := range run.Scenarios {
		switch {
		case s.Outcome == report.Failed:
			j.failed[s.ID] = s.Failure.Error() + "\n" + report.Transcript(s)
		case s.Outcome == report.NotJudged && len(s.Attempts) > 0:
			j.unclear = append(j.unclear, s.ID)
		case s.Outcome == report.NotJudged && !x.Unjudged:
			j.problems = append(j.problems, fmt.Sprintf("%s could not be judged: %s", s.ID, s.Reason))
		}
	}
	return j
}

// runSuite opens a half and runs it, on virtual time if the network is simulated.
func runSuite(t *testing.T, config suite.Config, open func() (suite.Half, error)) (run *report.Run, err error) {
	do := func(t *testing.T) {
		var half suite.Half
		if half, err = open(); err == nil {
			run, err = suite.Run(t.Context(), half, config)
		}
	}
	if !tcp.Simulated() {
		do(t)
		return run, err
	}
	synctest.Test(t, func(t *testing.T) {
		do(t)
		time.Sleep(2 * time.Minute) // a bubble must outlast its goroutines, and some mutants go on for a minute
	})
	return run, err
}

// scenarioID matches the first tag of a scenario.
var scenarioID = regexp.MustCompile(`^@[A-Z]-\d`)

// relaxed returns the feature files without @timed, so no scenario is repeated. A
// mutant fails on a busy machine too. If tags, which come from Tags, choose scenarios,
// the others are cut out: parsing them for each mutant would take longer than the run.
func relaxed(files fs.FS, tags string) (fs.FS, error) {
	out := fstest.MapFS{}
	names, err := fs.Glob(files, "*.feature")
	if err != nil {
		return nil, err
	}
	for _, n := range names {
		text, err := fs.ReadFile(files, n)
		if err != nil {
			return nil, err
		}
		var kept []byte
		keep := true
		for line := range bytes.Lines(text) {
			switch word, _, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" ")); {
			case scenarioID.Match(word):
				keep = tags == "" || strings.Contains(","+tags+",", ","+string(word)+",")
			case string(word) == "Rule:":
				keep = true
			}
			if keep {
				kept = append(kept, line...)
			}
		}
		out[n] = &fstest.MapFile{Data: bytes.ReplaceAll(kept, []byte(" @timed"), nil)}
	}
	return out, nil
}

// Check reports entries that name unknown scenarios, and @must scenarios that no
// mutant fails. uncaught lists the allowed exceptions, with reasons.
func (x *Matrix) Check(t *testing.T, files fs.FS, uncaught map[string]string) {
	t.Helper()
	all, err := suite.Scenarios(files)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range x.Mutants {
		for _, want := range slices.Concat(m.Fails, m.Sometimes) {
			if !slices.ContainsFunc(all, func(s *suite.Scenario) bool { return stands(want, s.ID) }) {
				t.Errorf("%s: there is no scenario %s", m.Name, want)
			}
		}
		if len(m.Fails) == 0 {
			t.Errorf("%s fails nothing", m.Name)
		}
	}
	seen := map[string]bool{}
	for _, s := range all {
		id := outline(s.ID)
		if !s.Must || seen[id] {
			continue
		}
		seen[id] = true
		caught := slices.ContainsFunc(x.Mutants, func(m Mutant) bool {
			return slices.ContainsFunc(m.Fails, func(want string) bool { return outline(want) == id })
		})
		switch _, excused := uncaught[id]; {
		case !caught && !excused:
			t.Errorf("no mutant fails %s (%s)", id, s.Name)
		case caught && excused:
			t.Errorf("%s is listed as failed by no mutant, but one fails it", id)
		}
	}
}

// Right checks that a correct target passes all scenarios, except the @should
// scenarios in not. A concurrency of 0 means the half's default.
//
// A busy machine must not change the verdict, so a failed scenario runs again,
// alone and with the timing check.
func Right(t *testing.T, open func() (suite.Half, error), concurrency int, not ...string) {
	t.Helper()
	run := func(config suite.Config) []*report.Scenario {
		run, err := runSuite(t, config, open)
		if err != nil {
			t.Fatal(err)
		}
		return run.Scenarios
	}
	start := time.Now()
	var again, passed []string
	for _, s := range run(suite.Config{SleepOff: time.Hour, Concurrency: concurrency}) {
		switch s.Outcome {
		case report.Passed:
			passed = append(passed, s.ID)
		case report.Failed:
			again = append(again, s.ID)
		default:
			t.Errorf("%s could not be judged: %s", s.ID, s.Reason)
		}
	}
	unclear := again
	for look := 0; look < looks && len(unclear) > 0; look++ {
		ids := unclear
		unclear = nil
		for _, s := range run(suite.Config{Tags: Tags(ids), Concurrency: 1}) {
			switch {
			case !slices.Contains(ids, s.ID): // another row of its outline
			case s.Outcome == report.Passed:
				passed = append(passed, s.ID)
			case s.Outcome == report.NotJudged:
				t.Logf("%s could not be judged: %s", s.ID, s.Reason)
				unclear = append(unclear, s.ID)
			case s.Must || !listed(not, s.ID):
				t.Errorf("failed %s: %v\n%s", s.ID, s.Failure, report.Transcript(s))
			}
		}
	}
	if len(unclear) > 0 {
		t.Errorf("no verdict after %d runs: %v", looks, unclear)
	}
	for _, id := range not {
		if slices.Contains(passed, id) {
			t.Errorf("passed %s, which is advice that it does not take", id)
		}
	}
	t.Logf("%d passed, %d judged again, in %v", len(passed), len(again), time.Since(start).Round(time.Second))
}

package suite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/cucumber/godog"
	"github.com/google/go-cmp/cmp"
)

// godogResult is what a user of Godog sees.
type godogResult struct {
	status    int
	scenarios map[string]string // by name: "passed", or the first other status of a step with its error
	stderr    string
}

// runGodog replaces os.Stderr, so its tests are not parallel.
func runGodog(t *testing.T, half Half, tests godog.TestSuite) godogResult {
	t.Helper()
	var output bytes.Buffer
	tests.Options.Format, tests.Options.Output = "cucumber", &output
	half.TimeLimit = time.Minute
	tests, err := Godog(half, tests)
	if err != nil {
		t.Fatal(err)
	}
	stderr, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer func(before *os.File) { os.Stderr = before }(os.Stderr)
	os.Stderr = stderr
	status := tests.Run()
	said, err := os.ReadFile(stderr.Name())
	err = errors.Join(err, stderr.Close())
	if err != nil {
		t.Fatal(err)
	}
	var features []struct {
		Elements []struct {
			Name  string
			Steps []struct {
				Result struct {
					Status string
					Error  string `json:"error_message"`
				}
			}
		}
	}
	err = json.Unmarshal(output.Bytes(), &features)
	if err != nil {
		t.Fatalf("%v in the output %q; stderr: %s", err, &output, said)
	}
	scenarios := map[string]string{}
	for _, feature := range features {
		for _, s := range feature.Elements {
			scenarios[s.Name] = "passed"
			for _, step := range s.Steps {
				if step.Result.Status != "passed" {
					scenarios[s.Name] = strings.TrimSpace(step.Result.Status + " " + step.Result.Error)
					break
				}
			}
		}
	}
	return godogResult{status, scenarios, string(said)}
}

func godogSteps(sc *godog.ScenarioContext, w *World) {
	sc.Step(`^nothing$`, func() {})
	sc.Step(`^it fails$`, func() error { return w.Fail("A", "T") })
	sc.Step(`^there are two holders$`, func() error { return w.Unsafe("one", "two") })
	sc.Step(`^nobody can say$`, func() error { return w.NotJudged("no idea") })
	sc.Step(`^a goroutine finds a fault$`, func() { w.Fault(w.Fail("A", "T")) })
	sc.Step(`^the cleanup finds a fault$`, func() {
		w.Cleanup(func(context.Context) { w.Fault(w.Fail("A", "T")) })
	})
	sc.Step(`^the machine stalls$`, func() { w.late(time.Hour) })
}

func TestGodogOutcomes(t *testing.T) {
	const wrong = "expected A\n    seen T"
	for _, c := range []struct{ tags, step, want, reason string }{
		{"@core @must", "nothing", "passed", ""},
		{"@core @must", "it fails", "failed S-1.1-x failed, " + wrong, ""},
		{"@core @must", "nobody can say", "failed S-1.1-x failed, not judged: no idea", ""},
		{"@core @must", "a goroutine finds a fault", "failed S-1.1-x failed\n" + wrong, ""},
		{"@core @must", "the cleanup finds a fault", "failed after scenario hook failed: S-1.1-x failed\n" + wrong, ""},
		{"@core @must", "there is no such step", "undefined", ""},
		{"@core @must @timed", "the machine stalls\nAnd it fails", "failed S-1.1-x failed while this machine stalled for 3600000 ms, " + wrong, ""},
		{"@core @should", "it fails", "skipped", "advice: expected A, seen T"},
		{"@core @should", "there are two holders", "failed S-1.1-x failed, expected one\n    seen two", ""},
		{"@keep @must", "it fails", "skipped", "the profile keep is not judged"},
		{"@core @must @needs-keep", "it fails", "skipped", "the profile keep is not judged"},
		{"@core @must @needs-limits", "it fails", "skipped", "no limits were given"},
		{"@core @must @without-hello", "it fails", "skipped", "it is for targets without hello"},
	} {
		t.Run(c.tags+" "+c.step, func(t *testing.T) {
			cleanups, closes := 0, 0
			feature := "Feature: x\nRule: 1.1 One\n@S-1.1-x " + c.tags + "\nScenario: x\nGiven a key is taken\nThen " + c.step + "\nAnd nothing"
			half := small(feature, func(sc *godog.ScenarioContext, w *World) {
				godogSteps(sc, w)
				sc.Step(`^a key is taken$`, func() {
					cleanups++
					w.Cleanup(func(context.Context) { cleanups-- })
				})
			})
			half.Close = func() error { closes++; return nil }
			got := runGodog(t, half, godog.TestSuite{Options: &godog.Options{}})
			if got.scenarios["x"] != c.want {
				t.Errorf("the scenario is %q, want %q", got.scenarios["x"], c.want)
			}
			succeeds := c.want == "passed" || c.want == "skipped"
			if (got.status == 0) != succeeds {
				t.Errorf("the status is %d", got.status)
			}
			listed := strings.Contains(got.stderr, c.reason+"\n      S-1.1-x\n")
			if listed != (c.want == "skipped") {
				t.Errorf("stderr is %q, want the reason %q", got.stderr, c.reason)
			}
			if cleanups != 0 || closes != 1 {
				t.Errorf("%d cleanups did not run, and the half was closed %d times", cleanups, closes)
			}
		})
	}
}

const oneScenario = "Feature: ours\nRule: 1.1 One\n@S-1.1-ours @core @must\nScenario: ours\nGiven nothing"

func TestGodogRunsTheUsersFeatures(t *testing.T) {
	// The user's tags mean nothing to the suite, even if the suite has tags of the same names.
	text := []byte(`Feature: mine
  @mine @keep @needs-limits
  Scenario: both kinds of steps
    Given nothing
    And my step
  @should
  Scenario: fails
    Then it fails
  Scenario: undefined
    Then there is no such step`)
	t.Chdir(t.TempDir())
	files := fstest.MapFS{"features/mine.feature": {Data: text}}
	err := os.CopyFS(".", files)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{"ours": "passed", "both kinds of steps": "passed", "fails": "failed expected A\n    seen T", "undefined": "undefined"}
	for name, c := range map[string]struct {
		options godog.Options
		want    map[string]string
	}{
		"the default path": {godog.Options{}, all},
		"a path":           {godog.Options{Paths: []string{"./features/mine.feature"}}, all},
		"a file system":    {godog.Options{FS: fstest.MapFS{"other/mine.feature": {Data: text}}, Paths: []string{"."}}, all},
		"contents":         {godog.Options{FeatureContents: []godog.Feature{{Name: "mine", Contents: text}}}, all},
		"tags":             {godog.Options{Tags: "@core,@mine"}, map[string]string{"ours": "passed", "both kinds of steps": "passed"}},
	} {
		t.Run(name, func(t *testing.T) {
			hooks := 0
			got := runGodog(t, small(oneScenario, godogSteps), godog.TestSuite{
				Options:              &c.options,
				TestSuiteInitializer: func(tc *godog.TestSuiteContext) { tc.BeforeSuite(func() { hooks++ }) },
				ScenarioInitializer:  func(sc *godog.ScenarioContext) { sc.Step(`^my step$`, func() {}) },
			})
			diff := cmp.Diff(c.want, got.scenarios)
			if diff != "" || hooks != 1 {
				t.Errorf("the user's hook ran %d times; the scenarios (-want +got):\n%s", hooks, diff)
			}
		})
	}
}

func TestGodogRunsScenariosTogetherOrAlone(t *testing.T) {
	const feature = `Feature: x
  Rule: 1.1 One
    @S-1.1-first @core @must
    Scenario: first
      Then it meets another scenario with other keys
    @S-1.1-second @core @must
    Scenario: second
      Then it meets another scenario with other keys
    @S-1.1-alone @core @must @alone
    Scenario: alone
      Then it is alone
    @S-1.1-last @core @must
    Scenario: last
      Then it runs`
	var running atomic.Int32
	keys := make(chan string)
	met := make(chan struct{}, 2)
	half := small(feature, func(sc *godog.ScenarioContext, w *World) {
		run := func() error {
			running.Add(1)
			w.Cleanup(func(context.Context) { running.Add(-1) })
			return w.Sleep(50 * time.Millisecond)
		}
		sc.Step(`^it runs$`, run)
		sc.Step(`^it meets another scenario with other keys$`, func() (err error) {
			select {
			case keys <- w.Key("door"):
			case other := <-keys:
				err = w.Expect(other != w.Key("door"), "another key", other)
			case <-w.Context().Done():
				return w.Stopped()
			}
			met <- struct{}{}
			return errors.Join(err, run())
		})
		sc.Step(`^it is alone$`, func() error {
			for range 10 {
				err := errors.Join(w.Sleep(5*time.Millisecond), w.Expect(running.Load() == 0, "no other scenario", "one"))
				if err != nil {
					return err
				}
			}
			return nil
		})
	})
	// A waiting @alone scenario holds back all scenarios that have not begun, so it begins after the meeting.
	afterTheMeeting := func(ctx context.Context, s *godog.Scenario) (context.Context, error) {
		if s.Name == "alone" {
			select {
			case <-met:
			case <-time.After(time.Minute):
			}
		}
		return ctx, nil
	}
	got := runGodog(t, half, godog.TestSuite{
		Options:              &godog.Options{Concurrency: 4},
		TestSuiteInitializer: func(tc *godog.TestSuiteContext) { tc.ScenarioContext().Before(afterTheMeeting) },
	})
	diff := cmp.Diff(map[string]string{"first": "passed", "second": "passed", "alone": "passed", "last": "passed"}, got.scenarios)
	if diff != "" {
		t.Errorf("the scenarios (-want +got):\n%s", diff)
	}
}

func TestGodogRefusesATargetThatCantBeJudged(t *testing.T) {
	for want, failure := range map[string]error{"unreachable": errors.New("unreachable"), "no profile": nil} {
		closes := 0
		half := small(oneScenario, godogSteps)
		half.Prepare = func(context.Context) (Target, error) { return Target{}, failure }
		half.Close = func() error { closes++; return nil }
		_, err := Godog(half, godog.TestSuite{})
		if err == nil || !strings.Contains(err.Error(), want) || closes != 1 {
			t.Errorf("the error is %v, want %q; the half was closed %d times", err, want, closes)
		}
	}
}

func TestGodogRefusesTagsThatSelectNothing(t *testing.T) {
	const feature = "Feature: x\nRule: 1.1 One\n@S-1.1-x @core @must\nScenario Outline: x\nThen nothing\nExamples:\n| name |\n| row |"
	mine := []godog.Feature{{Name: "mine.feature", Contents: []byte("Feature: y\n@mine\nScenario: y\nThen nothing")}}
	for tags, want := range map[string]string{
		"":                   "",
		"@S-1.1-x":           "",
		"@mine":              "",
		"~@S-1.1-x/row":      "",
		"@S-1.1-y":           `no scenario has the tags "@S-1.1-y"`,
		"@mine && @core":     "no scenario has the tags",
		"@S-1.1-x/row":       "use the tag @S-1.1-x,",
		"@mine,@S-1.1-x/row": "use the tag @S-1.1-x,",
	} {
		_, err := Godog(small(feature, godogSteps), godog.TestSuite{Options: &godog.Options{Tags: tags, FeatureContents: mine}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: the error is %v, want %q", tags, err, want)
		}
	}
}

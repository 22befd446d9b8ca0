package example

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/need"
	"github.com/stile-lock/stile/conformance/report"
	steps "github.com/stile-lock/stile/conformance/steps/client"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/conformance/testee"
)

type mistake struct {
	Name, Fails string
	Edits       []struct{ Old, New string }
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// plant returns the testee of a copy of the example that has the mistake.
func plant(t *testing.T, m mistake) string {
	t.Helper()
	client := read(t, "../../../examples/client.py")
	for _, edit := range m.Edits {
		if n := strings.Count(client, edit.Old); n != 1 {
			t.Fatalf("client.py has %q %d times", edit.Old, n)
		}
		client = strings.Replace(client, edit.Old, edit.New, 1)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"client.py": client, "testee.py": read(t, "../../../examples/testee.py")} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "testee.py")
}

// Package certify shows that the example passes these scenarios without the mistakes.
func TestMistakesAreCaught(t *testing.T) {
	// python3 may be a slow wrapper script.
	python, err := exec.Command(need.InPath(t, "python3"), "-c", "import sys; print(sys.executable, end='')").Output()
	if err != nil {
		t.Fatal(err)
	}
	var mistakes []mistake
	if err := json.Unmarshal([]byte(read(t, "testdata/mistakes.json")), &mistakes); err != nil {
		t.Fatal(err)
	}
	// The runs mostly wait, so more of them than cores run at once.
	var running sync.WaitGroup
	slots := make(chan struct{}, 5)
	for _, m := range mistakes {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(m.Name, func(t *testing.T) {
				half := steps.Half(testee.Command(string(python) + " " + plant(t, m)))
				run, err := suite.Run(t.Context(), half, suite.Config{Profiles: []string{report.Safe}, Tags: m.Fails, SleepOff: time.Hour})
				if err != nil {
					t.Fatal(err)
				}
				s := run.Scenarios[0]
				if s.Outcome != report.Failed || strings.Contains(s.Failure.Seen, "the testee ended") {
					t.Errorf("%s: %s %s\n%s", s.ID, s.Outcome, s.Reason, report.Transcript(s))
				}
				t.Log(s.Failure)
			})
		})
	}
	running.Wait()
}

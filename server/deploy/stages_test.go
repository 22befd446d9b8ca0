package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// runStages runs the stages of make test-all with a make that fails for one target.
func runStages(t *testing.T, failing string) (string, error) {
	t.Helper()
	fake := filepath.Join(t.TempDir(), "make")
	err := os.WriteFile(fake, []byte("#!/bin/sh\necho \"made $2\"\n[ \"$2\" != '"+failing+"' ]\n"), 0o700)
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "../../.ci/stages", fake, "rust").CombinedOutput()
	return string(out), err
}

func TestStagesRunInOrder(t *testing.T) {
	out, err := runStages(t, "")
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	order := regexp.MustCompile(`(?s)made build.*client-rust starts.*made client-rust.*certify-rust starts.*made certify-rust.*test-faults starts`)
	if !order.MatchString(out) {
		t.Errorf("a stage has not waited for the one that it needs:\n%s", out)
	}
}

func TestAFailedStageFailsTheRun(t *testing.T) {
	for _, target := range []string{"lint", "client-rust", "test-faults"} {
		out, err := runStages(t, target)
		if err == nil || !strings.HasSuffix(out, "To repeat what failed: make "+target+"\n") {
			t.Errorf("the failure of %s is not reported: %v\n%s", target, err, out)
		}
		if !strings.Contains(out, "made test-faults") {
			t.Errorf("the failure of %s has stopped other stages:\n%s", target, out)
		}
	}
}

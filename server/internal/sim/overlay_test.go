package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// mutantVariable names the patch that takes effect in a process of the patched build.
const mutantVariable = "STILE_SIM_MUTANT"

// TestSimulationNoticesPatches builds these tests again with all patches, and runs that build once for
// each patch. Each must be noticed.
func TestSimulationNoticesPatches(t *testing.T) {
	if m := mutant(os.Getenv(mutantVariable)); m != "" {
		mustNotice(t, m, patches[m].mode)
		return
	}
	program := buildPatched(t)
	// A patch that had an effect while it is not chosen would get the others noticed.
	control := exec.CommandContext(t.Context(), program, "-test.run=^TestSimulation(OfQuorum)?$", "-test.timeout=10m")
	if out, err := control.CombinedOutput(); err != nil {
		t.Fatalf("the patched simulator fails without a mutant: %v\n%s", err, out)
	}
	filter := "-test.run=^" + t.Name() + "$"
	for _, m := range slices.Sorted(maps.Keys(patches)) {
		t.Run(string(m), func(t *testing.T) {
			if test := scriptedFor[m]; test != "" {
				mustFail(t, program, test, m)
				return
			}
			cmd := exec.CommandContext(t.Context(), program, filter, "-test.v", "-test.timeout=10m")
			cmd.Env = append(os.Environ(), mutantVariable+"="+string(m))
			out, err := cmd.CombinedOutput()
			t.Logf("%s", out)
			if err != nil || !strings.Contains(string(out), ": seed ") {
				t.Errorf("the patched simulator has named no seed that shows the bug: %v", err)
			}
		})
	}
}

// mustFail runs one test of the patched build, which the mutant must fail.
func mustFail(t *testing.T, program, test string, m mutant) {
	cmd := exec.CommandContext(t.Context(), program, "-test.run=^"+test+"$", "-test.timeout=10m")
	cmd.Env = append(os.Environ(), mutantVariable+"="+string(m))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err == nil || !strings.Contains(string(out), "--- FAIL: "+test) {
		t.Errorf("%s does not show the bug: %v", test, err)
	}
}

// TestPatchesApply needs no build, so it is the quick check after a change of the node.
func TestPatchesApply(t *testing.T) {
	patchedFiles(t)
}

// patchedFiles returns the files that differ in the patched build, by their paths in server/internal.
func patchedFiles(t *testing.T) map[string]string {
	files := map[string]string{}
	for _, m := range slices.Sorted(maps.Keys(patches)) {
		for _, e := range patches[m].edits {
			if files[e.file] == "" {
				source, err := os.ReadFile(filepath.Join("..", e.file))
				if err != nil {
					t.Fatalf("the patch %s no longer applies: %v", m, err)
				}
				files[e.file] = strings.ReplaceAll(string(source), "\r\n", "\n")
			}
			if n := strings.Count(files[e.file], e.old); n != 1 {
				t.Fatalf("the patch %s no longer applies: %s has %q %d times. Correct it in patches_test.go.", m, e.file, e.old, n)
			}
			mutated := fmt.Sprintf("(mutant == %q)", m)
			files[e.file] = strings.Replace(files[e.file], e.old, strings.ReplaceAll(e.new, "mutated", mutated), 1)

			dir := filepath.Dir(e.file)
			files[filepath.Join(dir, "mutant.go")] = fmt.Sprintf(
				"package %s\nimport \"os\"\nvar mutant = os.Getenv(%q)\n", filepath.Base(dir), mutantVariable)
		}
	}
	return files
}

// buildPatched returns the path of the test program of this package, built with all patches.
func buildPatched(t *testing.T) string {
	dir := t.TempDir()
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	replace := map[string]string{}
	for file, source := range patchedFiles(t) {
		replace[filepath.Join("..", file)] = write(fmt.Sprint(len(replace), ".go"), []byte(source))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "patched.exe")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-tags", "invariants",
		"-overlay", write("overlay.json", overlay), "-o", program)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("the patches don't compile: %v\n%s", err, out)
	}
	return program
}

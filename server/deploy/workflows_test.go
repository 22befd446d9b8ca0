package deploy

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// makeTargets are the targets of the Makefile.
func makeTargets(t *testing.T) map[string]bool {
	t.Helper()
	targets := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^([a-z][a-z -]*):(?:[^=]|$)`).FindAllStringSubmatch(read(t, "../../Makefile"), -1) {
		for _, name := range strings.Fields(m[1]) {
			targets[name] = true
		}
	}
	if !targets["build"] || !targets["test"] {
		t.Fatalf("the targets of the Makefile are not understood: %v", targets)
	}
	return targets
}

// The steps of CI only run make targets, so that anyone can repeat them.
func TestWorkflows(t *testing.T) {
	targets := makeTargets(t)
	names, err := filepath.Glob("../../.github/workflows/*.yml")
	if err != nil || len(names) == 0 {
		t.Fatalf("no workflows: %v", err)
	}
	called := map[string]bool{}
	var ci []string // the targets of ci.yml
	for _, name := range names {
		var workflow struct {
			Permissions map[string]string
			Jobs        map[string]struct {
				Steps []struct{ Uses, Run string }
			}
		}
		if err := yaml.Unmarshal([]byte(read(t, name)), &workflow); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if len(workflow.Jobs) == 0 || len(workflow.Permissions) == 0 {
			t.Errorf("%s has no jobs, or says nothing of permissions", name)
		}
		for id, job := range workflow.Jobs {
			if len(job.Steps) == 0 {
				t.Errorf("%s: the job %s does nothing", name, id)
			}
			for _, step := range job.Steps {
				if step.Uses != "" {
					if !regexp.MustCompile(`^[\w-]+/[\w-]+@[0-9a-f]{40}$`).MatchString(step.Uses) {
						t.Errorf("%s, %s: %q is not pinned by a commit", name, id, step.Uses)
					}
					continue
				}
				words := strings.Fields(step.Run)
				if len(words) < 2 || words[0] != "make" || strings.ContainsAny(step.Run, ";&|\n") {
					t.Errorf("%s, %s: %q is not one call of make", name, id, step.Run)
					continue
				}
				for _, w := range words[1:] {
					switch {
					case strings.Contains(w, "="): // a variable
					case !targets[w]:
						t.Errorf("%s, %s: make %s: there is no such target", name, id, w)
					default:
						called[w] = true
						if filepath.Base(name) == "ci.yml" {
							ci = append(ci, w)
						}
					}
				}
			}
		}
	}
	for _, must := range []string{"test", "test-all", "race", "fuzz", "mutants", "sim", "test-kind", "snapshot-test", "release-build", "release",
		"image-release", "publish-pypi", "publish-npm", "publish-maven", "publish-crates", "publish-chart", "image-test", "reference", "vulnerabilities"} {
		if !called[must] {
			t.Errorf("no workflow calls make %s", must)
		}
	}
	var local []string
	for _, m := range regexp.MustCompile(`(?m)^(?:\.ci/lived-in )?make (\S+)`).FindAllStringSubmatch(read(t, "../../.ci/run"), -1) {
		local = append(local, m[1])
	}
	slices.Sort(ci)
	slices.Sort(local)
	if !slices.Equal(ci, local) {
		t.Errorf("ci.yml makes %v, but .ci/run makes %v", ci, local)
	}
}

package deploy

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/template"
	"sigs.k8s.io/yaml"

	"github.com/stile-lock/stile/conformance/releases"
)

// released returns a file of a released commit.
func released(t *testing.T, file string) string {
	t.Helper()
	text, err := exec.CommandContext(t.Context(), "git", "show", file).Output()
	if err != nil {
		t.Fatalf("git show %s: %v; in a shallow clone, run git fetch --unshallow", file, err)
	}
	return string(text)
}

// The files that releases have shipped are valid settings of today's node. The Secret has the
// keys of the first release.
func TestReleasedDeployments(t *testing.T) {
	dir := secrets(t)
	if err := os.Remove(filepath.Join(dir, "read")); err != nil {
		t.Fatal(err)
	}
	kubernetes := func(t *testing.T, text string) {
		files := strings.NewReplacer("/etc/stile", dir, "$(POD_NAME)", "stile-1", "$(POD_NAMESPACE)", "locks")
		c := settings(t, load(t, text).set.Spec.Template.Spec.Containers[0].Args, nil, files)
		if c.Self != 1 || c.StartupTimeout != 30*time.Second || len(c.Warnings) != 1 {
			t.Errorf("%+v", c)
		}
	}
	t.Run("today's Kubernetes", func(t *testing.T) { kubernetes(t, read(t, "kubernetes/stile.yaml")) })
	places := []string{"37bce33:packaging/"}
	for _, release := range releases.Since("aa8c2a8") {
		places = append(places, release+":server/deploy/")
	}
	for _, at := range places {
		t.Run(at+"kubernetes", func(t *testing.T) { kubernetes(t, released(t, at+"kubernetes/stile.yaml")) })
		t.Run(at+"docker", func(t *testing.T) {
			var compose struct {
				Services map[string]struct{ Environment map[string]any }
			}
			if err := yaml.Unmarshal([]byte(released(t, at+"docker/compose.yaml")), &compose); err != nil {
				t.Fatal(err)
			}
			env := map[string]string{}
			for name, value := range compose.Services["stile2"].Environment {
				// Compose replaces a variable that is not set with its default.
				text, err := template.Substitute(fmt.Sprint(value), func(string) (string, bool) { return "", false })
				if err != nil {
					t.Fatal(err)
				}
				env[name] = text
			}
			c := settings(t, nil, env, strings.NewReplacer("/run/secrets", dir))
			timeout := cmp.Or(env["STILE_STARTUP_TIMEOUT"], env["STILE_BOOT_GRACE"])
			if c.Self != 1 || c.StartupTimeout.String() != timeout {
				t.Errorf("%+v", c)
			}
		})
		t.Run(at+"systemd", func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "stiled.yaml")
			if err := os.WriteFile(file, []byte(released(t, at+"systemd/stiled.yaml")), 0o600); err != nil {
				t.Fatal(err)
			}
			_, rest, _ := strings.Cut(released(t, at+"systemd/stiled.service"), "\nExecStart=")
			command, _, _ := strings.Cut(rest, "\n")
			if c := settings(t, strings.Fields(command)[1:], nil, strings.NewReplacer("/etc/stile/stiled.yaml", file)); c.StateDir != "/var/lib/stile" {
				t.Errorf("%+v", c)
			}
		})
	}
}

// The chart's schema refuses an unknown value, and users keep copies of a release's values.
func TestReleasedChartValues(t *testing.T) {
	for _, release := range releases.Since("3ac54846") {
		dir := t.TempDir()
		writeFiles(t, dir, map[string]string{"values.yaml": released(t, release+":server/deploy/helm/stile/values.yaml")})
		output(t, "helm", "template", "stile", chartDir, "--kube-version=1.30.0", "--values="+filepath.Join(dir, "values.yaml"))
	}
}

// The tests of server/internal/serving/admin read no git history, so they have a list of what the alerts and dashboards select.
func TestReleasedSelectorsAreListed(t *testing.T) {
	const list = "admin/testdata/released-selectors.txt"
	// Prometheus adds the label job, so the list need not have it.
	job := regexp.MustCompile(`\{job=~?"[^"]*"\}|job=~?"[^"]*", ?`)
	plain := func(text string) string { return job.ReplaceAllString(strings.ReplaceAll(text, `\"`, `"`), "") }
	listed := strings.Split(plain(read(t, "../"+list)), "\n")
	selector := regexp.MustCompile(`(?:by \([\w, ]+\) \((?:\w+\()?)?stile_\w+(?:\{[^}]*\})?`)
	for _, release := range releases.Since("aa8c2a8") {
		queries := released(t, release+":server/deploy/prometheus/alerts.yaml") + released(t, release+":server/deploy/grafana/stile.json")
		selectors := selector.FindAllString(plain(queries), -1)
		if len(selectors) == 0 {
			t.Errorf("release %s seems to select no metric", release)
		}
		for _, s := range selectors {
			if !slices.Contains(listed, s) {
				t.Errorf("release %s has a further selector. Add this line to server/%s:\n%s", release, list, s)
			}
		}
	}
}

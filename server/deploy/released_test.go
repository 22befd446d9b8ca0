package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"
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
	for _, at := range []string{
		"37bce33:packaging/", "aa8c2a8:server/deploy/", "27520dbd:server/deploy/", "3ac54846:server/deploy/", "7eae1296:server/deploy/",
	} {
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
				env[name] = fmt.Sprint(value)
			}
			if c := settings(t, nil, env, strings.NewReplacer("/run/secrets", dir)); c.Self != 1 || c.StartupTimeout != 10*time.Second {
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
	for _, release := range []string{"3ac54846", "7eae1296"} {
		dir := t.TempDir()
		writeFiles(t, dir, map[string]string{"values.yaml": released(t, release+":server/deploy/helm/stile/values.yaml")})
		output(t, "helm", "template", "stile", chartDir, "--kube-version=1.30.0", "--values="+filepath.Join(dir, "values.yaml"))
	}
}

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/template"
	"sigs.k8s.io/yaml"

	"github.com/stile-lock/stile/conformance/releases"
)

// released returns a deployment file of the latest release.
func released(t *testing.T, name string) string {
	t.Helper()
	file := releases.Latest() + ":server/deploy/" + name
	text, err := exec.CommandContext(t.Context(), "git", "show", file).Output()
	if err != nil {
		t.Fatalf("git show %s: %v; in a shallow clone, run git fetch --unshallow", file, err)
	}
	return string(text)
}

// The files that the latest release has shipped are valid settings of today's node. The user of the
// manifests has chosen plaintext, and the Secret lacks the optional key read.
func TestReleasedDeployments(t *testing.T) {
	dir := secrets(t)
	if err := os.Remove(filepath.Join(dir, "read")); err != nil {
		t.Fatal(err)
	}
	kubernetes := func(t *testing.T, text string) {
		files := strings.NewReplacer("/etc/stile", dir, "$(POD_NAME)", "stile-1", "$(POD_NAMESPACE)", "locks")
		c := settings(t, load(t, text).set.Spec.Template.Spec.Containers[0].Args, plaintextOfManifests(t), files)
		if c.Self != 1 || c.StartupTimeout != 30*time.Second || len(c.Warnings) != 1 {
			t.Errorf("%+v", c)
		}
	}
	t.Run("today's Kubernetes", func(t *testing.T) { kubernetes(t, read(t, "kubernetes/stile.yaml")) })
	t.Run("kubernetes", func(t *testing.T) { kubernetes(t, released(t, "kubernetes/stile.yaml")) })
	t.Run("docker", func(t *testing.T) {
		var compose struct {
			Services map[string]struct{ Environment map[string]any }
		}
		if err := yaml.Unmarshal([]byte(released(t, "docker/compose.yaml")), &compose); err != nil {
			t.Fatal(err)
		}
		env := map[string]string{"STILE_STATE_DIR": "/var/lib/stile"} // from the image
		for name, value := range compose.Services["stile2"].Environment {
			// Compose replaces a variable that is not set with its default.
			text, err := template.Substitute(fmt.Sprint(value), func(string) (string, bool) { return "", false })
			if err != nil {
				t.Fatal(err)
			}
			env[name] = text
		}
		c := settings(t, nil, env, strings.NewReplacer("/run/secrets", dir))
		if c.Self != 1 || c.StartupTimeout.String() != env["STILE_STARTUP_TIMEOUT"] {
			t.Errorf("%+v", c)
		}
	})
	t.Run("systemd", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "stiled.yaml")
		if err := os.WriteFile(file, []byte(released(t, "systemd/stiled.yaml")), 0o600); err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(released(t, "systemd/stiled.service"), "\nExecStart=")
		command, _, _ := strings.Cut(rest, "\n")
		if c := settings(t, strings.Fields(command)[1:], nil, strings.NewReplacer("/etc/stile/stiled.yaml", file)); c.StateDir != "/var/lib/stile" {
			t.Errorf("%+v", c)
		}
	})
}

// The chart's schema refuses an unknown value, and users keep copies of a release's values.
func TestReleasedChartValues(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"values.yaml": released(t, "helm/stile/values.yaml")})
	output(t, "helm", "template", "stile", chartDir, "--kube-version=1.30.0", "--set=plaintext=true", "--values="+filepath.Join(dir, "values.yaml"))
}

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

func TestDockerfile(t *testing.T) {
	parsed, err := parser.Parse(strings.NewReader(read(t, "docker/Dockerfile")))
	if err != nil {
		t.Fatal(err)
	}
	if len(parsed.Warnings) > 0 {
		t.Errorf("%+v", parsed.Warnings)
	}
	stages, _, err := instructions.Parse(parsed.AST, nil)
	if err != nil {
		t.Fatal(err)
	}
	last := stages[len(stages)-1]
	if last.BaseName != "scratch" {
		t.Errorf("the image is made from %q", last.BaseName)
	}
	said := map[string]string{}
	var made []string
	for _, stage := range stages {
		for _, c := range stage.Commands {
			switch c := c.(type) {
			case *instructions.RunCommand:
				made = append(made, c.CmdLine...)
			case *instructions.EntrypointCommand:
				said["entrypoint"] = strings.Join(c.CmdLine, " ")
			case *instructions.StopSignalCommand:
				said["stop signal"] = c.Signal
			case *instructions.HealthCheckCommand:
				said["health check"] = strings.Join(c.Health.Test, " ")
			case *instructions.UserCommand:
				said["user"] = c.User
			case *instructions.EnvCommand:
				for _, kv := range c.Env {
					said[kv.Key] = kv.Value
				}
			case *instructions.CopyCommand:
				for _, src := range c.SourcePaths {
					said["copy "+src] = c.DestPath + " " + c.Chown
				}
			}
		}
	}
	for key, want := range map[string]string{
		"entrypoint": "/stiled", "health check": "CMD /stiled --check healthz", "user": "65532:65532", "stop signal": "SIGTERM", "GOWORK": "off", "CGO_ENABLED": "0",
		"copy /src/bin/stiled":                    "/stiled ",
		"copy /src/bin/stile":                     "/stile ",
		"copy /src/THIRD_PARTY_LICENSES":          "/ ",
		"copy /etc/ssl/certs/ca-certificates.crt": "/etc/ssl/certs/ca-certificates.crt ", // where Go looks for it
		"copy /state":                             "/var/lib/stile 65532:65532",
	} {
		if said[key] != want {
			t.Errorf("%s is %q, want %q", key, said[key], want)
		}
	}
	if !strings.Contains(said["PATH"]+":", ":/:") {
		t.Errorf("stile is not in the PATH %q", said["PATH"])
	}
	targets := makeTargets(t)
	for _, m := range regexp.MustCompile(`\bmake (\S+)`).FindAllStringSubmatch(strings.Join(made, "\n"), -1) {
		if !targets[m[1]] {
			t.Errorf("it calls make %s, and there is no such target", m[1])
		}
	}

	// The context must have the node's module, and every one of ours that it requires.
	var allowed []string
	for line := range strings.Lines(read(t, "docker/Dockerfile.dockerignore")) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "!"); ok {
			allowed = append(allowed, name)
			if name != ".git" {
				if _, err := os.Stat(filepath.Join("../..", name)); err != nil {
					t.Error(err)
				}
			}
		}
	}
	need := []string{"LICENSE", thirdParty, "Makefile", "server", "tools", "client"}
	for _, m := range regexp.MustCompile(`stile-lock/stile/(\S+) v`).FindAllStringSubmatch(read(t, "../go.mod"), -1) {
		need = append(need, m[1])
	}
	for _, name := range need {
		if !strings.Contains(" "+strings.Join(allowed, " ")+" ", " "+name+" ") {
			t.Errorf("the build needs %s, and Dockerfile.dockerignore leaves it out", name)
		}
	}
}

// The line of the manual starts a node that the host reaches, and that no other machine reaches.
func TestDockerRun(t *testing.T) {
	page := strings.ReplaceAll(read(t, "../../docs/install.md"), "\\\n", "")
	line := regexp.MustCompile(`(?m)^    docker run (.*) stile (--listen .*)$`).FindStringSubmatch(page)
	if line == nil {
		t.Fatal("docs/install.md has no docker run")
	}
	env := map[string]string{"STILE_STATE_DIR": "/var/lib/stile"} // the image's
	c := settings(t, strings.Fields(line[2]), env, strings.NewReplacer())
	if c.Replication != "sync" || !strings.Contains(line[1], "-v stile:/var/lib/stile") {
		t.Errorf("a restart of the container frees its locks: %s", line[0])
	}
	if !strings.Contains(line[1], "--restart always") {
		t.Errorf("the node does not start again after a crash or a reboot: %s", line[0])
	}
	for _, addr := range []string{c.Listen, c.Admin} {
		port, reachable := strings.CutPrefix(addr, "0.0.0.0:")
		if !reachable || !strings.Contains(line[1], "-p 127.0.0.1:"+port+":"+port) {
			t.Errorf("%s is not published on the host's loopback address: %s", addr, line[0])
		}
	}
}

func loadCompose(t *testing.T, variables types.Mapping) *types.Project {
	t.Helper()
	dir, err := filepath.Abs("docker")
	if err != nil {
		t.Fatal(err)
	}
	project, err := loader.LoadWithContext(t.Context(), types.ConfigDetails{
		WorkingDir: dir, Environment: variables,
		ConfigFiles: []types.ConfigFile{{Filename: filepath.Join(dir, "compose.yaml")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return project
}

func TestComposeVariables(t *testing.T) {
	project := loadCompose(t, types.Mapping{"STILE_IMAGE": "mine", "STILE_REPLICATION": "async"})
	for name, service := range project.Services {
		mode := service.Environment["STILE_REPLICATION"]
		if service.Image != "mine" || mode == nil || *mode != "async" {
			t.Errorf("%s ignores a variable: %+v", name, service)
		}
	}
}

func TestCompose(t *testing.T) {
	project := loadCompose(t, types.Mapping{})
	if len(project.Services) != 3 {
		t.Fatalf("it has %d services, want 3", len(project.Services))
	}
	files := strings.NewReplacer("/run/secrets", secrets(t))
	volumes, ports := map[string]bool{}, map[string]bool{}
	for i := range 3 {
		name := fmt.Sprintf("stile%d", i+1)
		service := project.Services[name]
		env := map[string]string{"STILE_STATE_DIR": "/var/lib/stile"} // the image's
		for k, v := range service.Environment {
			env[k] = *v
		}
		c := settings(t, service.Command, env, files)
		member(t, c, i)
		if !c.Plaintext {
			t.Errorf("%s has neither TLS nor plaintext", name)
		}
		if c.Replication != "quorum" {
			t.Errorf("%s runs in %s mode, so `docker compose up` frees all locks after a change", name, c.Replication)
		}
		if got := c.PeerList[i].Addr; got != name+":5625" {
			t.Errorf("%s is known as %s", name, got)
		}
		// Without TLS, stile sends a secret only to an address that it was given, and only with plaintext.
		admins := strings.NewReplacer("stile", "http://stile", ":5625", ":5626").Replace(env["STILE_PEERS"])
		if env["STILE_ADDRS"] != env["STILE_PEERS"] || env["STILE_ADMIN_ADDRS"] != admins {
			t.Errorf("stile in %s does not know all nodes: %q and %q", name, env["STILE_ADDRS"], env["STILE_ADMIN_ADDRS"])
		}
		if len(service.Volumes) != 1 || service.Volumes[0].Target != c.StateDir {
			t.Errorf("%s: nothing keeps its state: %+v", name, service.Volumes)
		} else {
			volumes[service.Volumes[0].Source] = true
		}
		if grace := service.StopGracePeriod; grace == nil || time.Duration(*grace) <= c.StopTimeout {
			t.Errorf("%s is killed while it stops: after %v", name, grace)
		}
		for _, p := range service.Ports {
			if p.HostIP != "127.0.0.1" {
				t.Errorf("%s: the admin server is open at %q", name, p.HostIP)
			}
			ports[p.Published] = true
		}
		for _, s := range service.Secrets {
			if _, ok := project.Secrets[s.Source]; !ok {
				t.Errorf("%s has the secret %q, which is nowhere", name, s.Source)
			}
		}
		if h := service.HealthCheck; h == nil || time.Duration(*h.StartPeriod) <= c.StartupTimeout {
			t.Errorf("%s counts as ill while it starts: %+v", name, h)
		} else if ask := settings(t, h.Test[2:], env, files); h.Test[1] != "/stiled" || ask.Check != "readyz" || ask.Admin != c.Admin {
			t.Errorf("%s is asked by %q", name, h.Test)
		}
		if service.Build != nil || !strings.HasPrefix(service.Image, "ghcr.io/stile-lock/stile:") {
			t.Errorf("%s needs more than this file: the image is %s, built by %+v", name, service.Image, service.Build)
		}
		if service.Restart != "always" {
			t.Errorf("%s is started again %q: not after the machine was, or not after it was sent a signal", name, service.Restart)
		}
		// Names of containers come and go; the default counts on addresses.
		if c.StartupTimeout < 5*time.Second {
			t.Errorf("at a start of all %s serves alone after %v", name, c.StartupTimeout)
		}
		if !strings.Contains(read(t, "helm/stile/values.yaml"), fmt.Sprintf("\n  startup-timeout: %v\n", c.StartupTimeout)) {
			t.Errorf("%s has the startup timeout %v, and the chart has another", name, c.StartupTimeout)
		}
	}
	guide := read(t, "../../docs/install.md")
	made := regexp.MustCompile(`(?m)^for s in (.*); do .*> secrets/\$s; done$`).FindStringSubmatch(guide)
	if made == nil || len(strings.Fields(made[1])) != len(project.Secrets) {
		t.Fatalf("the guide makes the secrets %q", made)
	}
	for _, s := range strings.Fields(made[1]) {
		if got := project.Secrets[s].File; got != filepath.Join(project.WorkingDir, "secrets", s) {
			t.Errorf("the guide makes the secret %s; it is read from %q", s, got)
		}
	}
	// The image's user is another user of the host under rootless Docker, so no owner is right for all.
	if !strings.Contains(guide, "\nchmod 644 secrets/*") {
		t.Error("the image's user can't read the secrets")
	}
	if !strings.Contains(guide, "\nmkdir -m 700 secrets") {
		t.Error("every user of the host can read the secrets")
	}
	if len(volumes) != 3 || len(ports) != 3 {
		t.Errorf("two nodes share something: volumes %v, ports %v", volumes, ports)
	}
}

func TestFilesOfTheComposeGuideAreIgnored(t *testing.T) {
	for file, patterns := range map[string][]string{
		"../../.gitignore":               {"/server/deploy/docker/secrets/", "/server/deploy/docker/.env"},
		"docker/Dockerfile.dockerignore": {"server/deploy/docker/secrets", "server/deploy/docker/.env"},
	} {
		for _, pattern := range patterns {
			if !strings.Contains(read(t, file), "\n"+pattern+"\n") {
				t.Errorf("%s lacks %s", file, pattern)
			}
		}
	}
}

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

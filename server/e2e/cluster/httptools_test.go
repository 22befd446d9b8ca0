package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
)

// printed runs a program in an empty directory, and returns what it has printed.
func printed(t *testing.T, path string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Dir, cmd.Env = t.TempDir(), append(rig.Environ(), "no_proxy=*", "NO_PROXY=*")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", path, err, out)
	}
	return string(out)
}

const nginxSettings = `daemon off; master_process off; pid nginx.pid; error_log stderr notice;
events {}
http {
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
  upstream stile { %s }
  server {
    listen %s;
    location / {
      proxy_pass http://stile;
      proxy_set_header Host $host;
      proxy_read_timeout 2s;
    }
  }
}
`

// nginx ends each wait after 2 s, and sends the next try to another node.
func TestHTTPBehindNginx(t *testing.T) {
	t.Parallel()
	nginx, dir, addr := need.Program(t, "nginx"), t.TempDir(), freeAddr(t, "127.0.0.1")
	c := newCluster(t, 3, false, longGrace)
	w := c.startWeb(nil)
	servers := ""
	for _, url := range w.urls {
		servers += fmt.Sprintf("server %s max_fails=0; ", strings.TrimPrefix(url, "http://"))
	}
	ok(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, nginxSettings, servers, addr), 0o600))
	rig.Spawn(t, exec.Command(nginx, "-p", dir, "-c", "nginx.conf", "-e", "stderr"))
	w.urls = []string{"http://" + addr}
	failures := queueTwelve(t, c, w, func() {
		time.Sleep(2500 * time.Millisecond)
		c.Node(1).Kill()
	}, func() bool { return c.attached(2) == 12 })
	if slices.Min(failures[:]) == 0 {
		t.Errorf("nginx has not ended every request: %v", failures)
	}
}

// Schemathesis makes valid and invalid requests from the document, and checks the responses against it.
func TestHTTPKeepsToItsOpenAPIDocument(t *testing.T) {
	t.Parallel()
	schemathesis, secret := need.Program(t, "schemathesis"), filepath.Join(t.TempDir(), "secret")
	ok(t, os.WriteFile(secret, []byte("sesame\n"), 0o600))
	addr := freeAddr(t, "127.0.0.1")
	rig.Serve(t, rig.Command(stiled, t.TempDir(), "--http", addr, "--secret-file", secret))
	settings, err := filepath.Abs("testdata/schemathesis.toml")
	ok(t, err)
	out := printed(t, schemathesis, "--config-file", settings, "--no-color", "run", "http://"+addr+"/v1/openapi.json",
		"--header", "Authorization: Bearer sesame")
	if !strings.Contains(out, "Tested: 10") {
		t.Errorf("not all ten operations were tested:\n%s", out)
	}
}

// Generators differ in what they understand. This one ignores the properties beside an allOf with one reference.
func TestAGeneratedClientTakesALock(t *testing.T) {
	t.Parallel()
	generator, err := filepath.EvalSymlinks(need.Program(t, "openapi-python-client"))
	ok(t, err)
	dir, addr := t.TempDir(), freeAddr(t, "127.0.0.1")
	secret, settings := filepath.Join(dir, "secret"), filepath.Join(dir, "settings.yaml")
	ok(t, os.WriteFile(secret, []byte("sesame\n"), 0o600))
	ok(t, os.WriteFile(settings, []byte("post_hooks: []\n"), 0o600))
	rig.Serve(t, rig.Command(stiled, t.TempDir(), "--http", addr, "--secret-file", secret))
	printed(t, generator, "generate", "--url", "http://"+addr+"/v1/openapi.json", "--config", settings,
		"--meta", "none", "--fail-on-warning", "--output-path", filepath.Join(dir, "generated"))
	caller, err := filepath.Abs("testdata/generated_client.py")
	ok(t, err)
	// The generator's own Python has the packages that its clients need.
	got := printed(t, filepath.Join(filepath.Dir(generator), "python"), caller, dir, "http://"+addr)
	const want = "grant job True True\nbusy job timeout True\nwaiting job True\ncancelled job True\n" +
		"holder True\nrenewed True\nreleased True\nholder None\n"
	if got != want {
		t.Errorf("the client prints\n%s", got)
	}
}

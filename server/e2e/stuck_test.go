package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// stuckHandOff takes the place of clusterloop/handoff.go. It plants a bug: the main loop never returns, and
// keeps the lock of a shard.
const stuckHandOff = `package clusterloop

import (
	"context"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func (l *Loop) HandOff(context.Context, int) (uint8, error) {
	l.post(func(time.Duration) { l.node.With(0, func(*locktable.Shard) { select {} }) })
	return 0, nil
}
`

func buildStuck(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	original, err := filepath.Abs("../internal/peers/clusterloop/handoff.go")
	if err != nil {
		t.Fatal(err)
	}
	planted, overlay, bin := filepath.Join(dir, "handoff.txt"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "stiled")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{original: planted}})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{planted: []byte(stuckHandOff), overlay: replace} {
		err = os.WriteFile(name, text, 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	err = rig.Build(bin, append(buildFlags(), "-overlay", overlay)...)
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// A node whose main loop stands still says so on its admin port, and SIGTERM ends it.
func TestAStuckNodeSaysSoAndEnds(t *testing.T) {
	t.Parallel()
	const secret, stopTimeout = "the-admin-secret-of-this-test", 3 * time.Second
	file := filepath.Join(t.TempDir(), "admin")
	err := os.WriteFile(file, []byte(secret+"\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	n := startBin(t, buildStuck(t), t.TempDir(), "--admin-secret-file="+file, "--stop-timeout="+stopTimeout.String())
	ask := func(method, path string) (int, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.admin+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+secret)
		resp, err := (&http.Client{Timeout: patience}).Do(req)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		defer func() { _ = resp.Body.Close() }()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		return resp.StatusCode, string(body)
	}

	began := time.Now()
	code, body := ask("POST", "/handoff")
	if code != http.StatusOK {
		t.Fatalf("the bug is not set off: %d %s", code, body)
	}
	for _, path := range []string{"/readyz", "/active", "/status", "/overview", "/metrics"} {
		code, body = ask("GET", path)
		if code != http.StatusServiceUnavailable || !strings.Contains(body, "main loop") {
			t.Errorf("%s: %d %s", path, code, body)
		}
	}
	_, err = rig.Until(patience, "/healthz fails", func() (bool, error) {
		code, body = ask("GET", "/healthz")
		return code != http.StatusOK, nil
	})
	if err != nil || time.Since(began) < 10*time.Second || !strings.Contains(body, "stood still") {
		t.Errorf("/healthz after %v: %d %s; %v", time.Since(began), code, body, err)
	}

	n.signal(syscall.SIGTERM)
	status := n.status(stopTimeout + time.Second)
	if status != 1 || !strings.Contains(n.stderr(), "has not stopped within --stop-timeout") {
		t.Errorf("it ended with the status %d:\n%s", status, n.stderr())
	}
}

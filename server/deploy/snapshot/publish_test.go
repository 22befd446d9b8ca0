package snapshot

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// registry stands in for PyPI and npm.
type registry struct {
	mu       sync.Mutex
	refuse   string            // the package whose upload fails
	uploads  []string          // the names of the packages, in order
	npmPages map[string][]byte // what was uploaded is also what npm reads
}

func (r *registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name := strings.TrimPrefix(req.URL.Path, "/")
	if req.Method == http.MethodGet {
		if r.npmPages[name] == nil {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write(r.npmPages[name]) // npm reports a broken answer
		return
	}
	var page map[string]json.RawMessage
	if req.Method == http.MethodPost {
		name = req.FormValue("name")
	} else if err := json.NewDecoder(req.Body).Decode(&page); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	_, password, _ := req.BasicAuth()
	if name == r.refuse || r.npmPages[name] != nil || password != "token" && req.Header.Get("Authorization") != "Bearer token" {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	r.uploads = append(r.uploads, name)
	if page != nil {
		delete(page, "_attachments")
		r.npmPages[name], _ = json.Marshal(page) // it was JSON
	}
}

// publisher returns a function that runs .ci/publish while the registry refuses one package, and returns the uploads.
func publisher(t *testing.T, name string) (*registry, func(refuse, wantError string) []string) {
	packages := filepath.Join(dist(t), "packages")
	r := &registry{npmPages: map[string][]byte{}}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	return r, func(refuse, wantError string) []string {
		t.Helper()
		r.mu.Lock()
		r.refuse, r.uploads = refuse, nil
		r.mu.Unlock()
		cmd := exec.CommandContext(t.Context(), "../../../.ci/publish", packages, name)
		cmd.Env = append(os.Environ(), "UV_PUBLISH_URL="+server.URL, "UV_PUBLISH_TOKEN=token",
			"npm_config_registry="+server.URL, "NPM_TOKEN=token", "npm_config_cache="+t.TempDir(), "npm_config_update_notifier=false")
		out, err := cmd.CombinedOutput()
		if (err != nil) != (wantError != "") || !strings.Contains(string(out), wantError) {
			t.Fatalf("%v, want the error %q:\n%s", err, wantError, out)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.uploads
	}
}

func TestPublishToPyPI(t *testing.T) {
	_, publish := publisher(t, "pypi")
	if got := publish("stile-server", "403"); len(got) != 0 {
		t.Errorf("without the server, %v was published", got)
	}
	if diff := cmp.Diff(append(slices.Repeat([]string{"stile-server"}, 6), "stile-lock"), publish("", "")); diff != "" {
		t.Error(diff)
	}
}

func TestPublishToNpm(t *testing.T) {
	r, publish := publisher(t, "npm")
	if got := publish("stile-server", "403"); len(got) != 6 || slices.Contains(got, "stile-lock") {
		t.Errorf("before stile-server, %v was published, want the six platforms", got)
	}
	if diff := cmp.Diff([]string{"stile-server", "stile-lock"}, publish("", "")); diff != "" {
		t.Errorf("the second run:\n%s", diff)
	}
	r.mu.Lock()
	for name, page := range r.npmPages {
		if !strings.Contains(string(page), `"dist-tags":{"next":`) {
			t.Errorf("the pre-release of %s has another tag than next: %.300s", name, page)
		}
		r.npmPages[name] = []byte(strings.ReplaceAll(string(page), "sha512-", "sha512-other"))
	}
	r.mu.Unlock()
	publish("", "with other contents")
}

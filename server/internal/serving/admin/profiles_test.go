package admin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestProfiles(t *testing.T) {
	h := newServer(t, newNode(t), "admin").handler()
	const gzip = "\x1f\x8b"
	for _, tt := range []struct {
		path   string
		status int
		has    string
	}{
		{"", 200, "goroutine"},
		{"goroutine?debug=2", 200, "TestProfiles"},
		{"heap", 200, gzip},
		{"trace?seconds=1", 200, " trace"},
		{"profile?seconds=301", 400, "from 1 to 300"},
		{"profile?seconds=1m", 400, "from 1 to 300"},
		{"nothing", 404, "want one of profile, trace"},
		{"heap?seconds=5", 400, "-base"},
		{"heap?debug=yes", 400, "want 0, 1 or 2"},
	} {
		w := request(h, "GET", "/debug/pprof/"+tt.path, far, "admin", "")
		if w.Code != tt.status || !strings.Contains(w.Body.String(), tt.has) {
			t.Errorf("%s: %d %.200q, want %d with %q", tt.path, w.Code, w.Body, tt.status, tt.has)
		}
	}
}

func TestProfilesNeedASecretOverLoopbackToo(t *testing.T) {
	for secret, want := range map[string]int{"": http.StatusForbidden, "admin": http.StatusUnauthorized} {
		s := newServer(t, newNode(t), secret)
		s.loopback = true
		for path, want := range map[string]int{"/status": http.StatusOK, "/debug/pprof/heap": want} {
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost:5626"+path, nil)
			r.RemoteAddr = "127.0.0.1:4000"
			s.handler().ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s of a node with the secret %q: %d, want %d", path, secret, w.Code, want)
			}
		}
	}
}

type deadlineRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (d *deadlineRecorder) SetWriteDeadline(at time.Time) error {
	d.deadline = at
	return nil
}

func TestARecordingExtendsTheDeadline(t *testing.T) {
	w, began := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}, time.Now()
	serveProfile(w, httptest.NewRequest("GET", "/debug/pprof/profile?seconds=1", nil))
	if w.Code != 200 || w.Body.Len() == 0 || w.deadline.Sub(began) < time.Second+writeTimeout {
		t.Errorf("status %d, %d bytes, the deadline is after %v", w.Code, w.Body.Len(), w.deadline.Sub(began))
	}
}

func TestTheDefaultMuxGetsNoProfiles(t *testing.T) {
	code, _, _ := get(http.DefaultServeMux, "GET", "/debug/pprof/")
	if code != http.StatusNotFound {
		t.Errorf("status %d: something imports net/http/pprof", code)
	}
}

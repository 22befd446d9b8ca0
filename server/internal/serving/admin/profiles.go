package admin

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"
)

// maxProfileSeconds limits how long one request can keep a profiler running.
const maxProfileSeconds = 300

// profiler wraps the handler of Go's profiles. Profiles slow the node down and show its internals, so
// they need the admin secret even over loopback.
func (s *Server) profiler(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given, ok := secretOf(r)
		switch {
		case len(s.cfg.Secrets.All()) == 0:
			fail(w, http.StatusForbidden, "forbidden", "profiles need the admin secret, and this node has none: start it with --admin-secret-file")
		case ok && s.cfg.ReadSecrets.Has([]byte(given)):
			fail(w, http.StatusForbidden, "read-only", "this secret is from --read-secret-file: for profiles, send the one from --admin-secret-file")
		case s.authorized(w, r, false):
			h(w, r)
		}
	})
}

// serveProfile is GET /debug/pprof/ and the paths below it. It does without net/http/pprof, whose import
// would add unguarded profiles to the default mux of every program that imports this package or stiletest.
func serveProfile(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/debug/pprof/")
	profile := pprof.Lookup(name)
	debug, err := strconv.ParseUint(cmp.Or(r.FormValue("debug"), "0"), 10, 8)
	w.Header().Set("Cache-Control", "no-store")
	switch {
	case name == "":
		writeJSON(w, http.StatusOK, map[string][]string{"profiles": profileNames()})
	case name == "profile":
		recordProfile(w, r, "30", pprof.StartCPUProfile, pprof.StopCPUProfile)
	case name == "trace":
		recordProfile(w, r, "1", trace.Start, trace.Stop)
	case profile == nil:
		fail(w, http.StatusNotFound, "not-found", fmt.Sprintf("there is no profile %q: want one of %s", name, strings.Join(profileNames(), ", ")))
	case err != nil:
		fail(w, http.StatusBadRequest, "bad-request", fmt.Sprintf("debug is %q: want 0, 1 or 2", r.FormValue("debug")))
	case r.FormValue("seconds") != "":
		fail(w, http.StatusBadRequest, "bad-request", "only profile and trace take seconds: fetch "+name+" twice, and compare with go tool pprof -base")
	default:
		_ = profile.WriteTo(w, int(debug)) // it fails if the client has gone
	}
}

func profileNames() []string {
	names := []string{"profile", "trace"}
	for _, p := range pprof.Profiles() {
		names = append(names, p.Name())
	}
	return names
}

// recordProfile runs a profiler for the seconds that the request names, or until the client has gone.
func recordProfile(w http.ResponseWriter, r *http.Request, defaultSeconds string, start func(io.Writer) error, stop func()) {
	text := cmp.Or(r.FormValue("seconds"), defaultSeconds)
	seconds, err := strconv.Atoi(text)
	if err != nil || seconds < 1 || seconds > maxProfileSeconds {
		fail(w, http.StatusBadRequest, "bad-request", fmt.Sprintf("seconds is %q: want a whole number from 1 to %d", text, maxProfileSeconds))
		return
	}
	duration := time.Duration(seconds) * time.Second
	// The usual deadline could end before the recording does. A writer without deadlines needs no later one.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(duration + writeTimeout))
	err = start(w)
	if err != nil {
		fail(w, http.StatusConflict, "busy", err.Error()+": try again when that recording has ended")
		return
	}
	defer stop()
	select {
	case <-time.After(duration):
	case <-r.Context().Done():
	}
}

package admin

import (
	"net/http"
)

func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) {
	err := errorOf(s.cfg.Alive)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = w.Write([]byte("ok\n"))
}

// ifResponds guards a handler that needs the node's main loop. Without the loop, no state is known to be true.
func (s *Server) ifResponds(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		err := errorOf(s.cfg.Responds)
		if err != nil {
			fail(w, http.StatusServiceUnavailable, "unresponsive", err.Error())
			return
		}
		next(w, r)
	}
}

// errorOf runs a check that may be nil.
func errorOf(check func() error) error {
	if check == nil {
		return nil
	}
	return check()
}

// probe responds with 200 or 503 and a line with the reason.
func (s *Server) probe(check func(*health, []finding) (text string, ok bool)) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		text, ok := s.judge(check)
		if !ok {
			http.Error(w, text, http.StatusServiceUnavailable)
			return
		}
		_, _ = w.Write([]byte(text + "\n"))
	}
}

// judge runs the check of a probe.
func (s *Server) judge(check func(*health, []finding) (text string, ok bool)) (text string, ok bool) {
	err := errorOf(s.cfg.Responds)
	if err != nil {
		return "not ready: " + err.Error(), false
	}
	h := s.health()
	return check(&h, h.findings())
}

// Unready returns why a load balancer is to send the node no requests, or "". The server need not listen.
func (s *Server) Unready() string {
	text, ok := s.judge((*health).takesRequests)
	if ok {
		return ""
	}
	return text
}

package admin

import (
	"log/slog"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/serving/admin/page"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// maxWrong is how many different wrong secrets an address may send in a minute before
// /status reports it. Loopback addresses count too: a web page can send requests
// through a browser on this machine.
const maxWrong = 10

// Why a request was refused.
const (
	missing = iota
	wrong
	refusalKinds
)

var refusalNames = [refusalKinds]string{"missing", "wrong"}

// reader wraps handlers that change nothing. Where a request needs no secret, a wrong one is still
// refused: its sender expects to see no more than that secret shows.
func (s *Server) reader(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hasSecret := len(s.filesThatRead()) > 0
		if !hasSecret && s.cfg.Accounts == nil {
			s.readWithoutSecrets(w, r, h)
			return
		}
		// stile sends the clients' secret if it has no other. That secret is not wrong.
		given, ok := secretOf(r)
		anonymous := !ok || s.cfg.ClientSecrets.Has([]byte(given))
		insecure := !s.loopback && !hasSecret && !s.cfg.RequireSecret
		allowed := anonymous && (insecure || s.isLocal(r)) || s.authorized(w, r, true)
		if allowed {
			h(w, r)
		}
	})
}

// clientsMayRead reports whether the clients' secret is a read secret. An operator who has set an admin secret
// means to keep the clients out.
func (s *Server) clientsMayRead() bool { return len(s.cfg.Secrets.All()) == 0 }

// filesThatRead returns the settings whose secrets show all keys.
func (s *Server) filesThatRead() (flags []string) {
	if len(s.cfg.ReadSecrets.All()) > 0 {
		flags = append(flags, "--read-secret-file")
	}
	if len(s.cfg.Secrets.All()) > 0 {
		flags = append(flags, "--admin-secret-file")
	}
	if s.clientsMayRead() && len(s.cfg.ClientSecrets.All()) > 0 {
		flags = append(flags, "--secret-file")
	}
	return flags
}

// needed says which secret a refused request lacks.
func (s *Server) needed(readOnly bool) string {
	if !readOnly {
		return "this request needs the secret from the node's --admin-secret-file"
	}
	files := s.filesThatRead()
	if len(files) == 0 {
		return "until the node has --read-secret-file, it accepts only the secret of an account"
	}
	return "this request needs the secret from the node's " + strings.Join(files, " or ")
}

// readWithoutSecrets serves a node that has no secret to ask for. Whoever puts a proxy before
// it means to publish it, but a web page that names another host is still kept out.
func (s *Server) readWithoutSecrets(w http.ResponseWriter, r *http.Request, h http.HandlerFunc) {
	if s.cfg.RequireSecret { // its clients have certificates
		fail(w, http.StatusForbidden, "forbidden", "this request needs a secret, because clients must authenticate, but the node has no secret: give the node --read-secret-file, and send that secret")
		return
	}
	if s.loopback && !namesLoopback(r.Host) {
		fail(w, http.StatusForbidden, "forbidden", "the request names the host "+strconv.Quote(r.Host)+", but this server listens on loopback only: use 127.0.0.1 or localhost, or start the node with --admin-secret-file and send the secret")
		return
	}
	h(w, r)
}

// changer wraps handlers that change something. They always need the admin secret.
func (s *Server) changer(h http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case len(s.cfg.Secrets.All()) == 0:
			fail(w, http.StatusForbidden, "forbidden", withoutSecret(r.URL.Path))
		case s.authorized(w, r, false):
			h(w, r)
		}
	})
}

// withoutSecret says what to do about a change that a node without an admin secret refuses. For a stuck
// lock, a restart is the wrong first advice: in async mode it can free every other lock too.
func withoutSecret(path string) string {
	const restart = "restart the node with --admin-secret-file; in async mode, a node without peers loses all locks at a restart"
	if path != "/break" && path != softBreakPath {
		return "moving the active role or closing connections needs the admin secret, and this node has none: " + restart
	}
	return "breaking a lock needs the admin secret, and this node has none. You can free the lock with `stile release KEY --token TOKEN`, " +
		"but only if its holder is dead: a holder that still runs would work at the same time as the next holder. To allow breaks, " + restart
}

// authorized checks the secret, and responds with an error if it is missing or wrong.
// Read secrets are valid if readOnly is set.
func (s *Server) authorized(w http.ResponseWriter, r *http.Request, readOnly bool) bool {
	given, ok := secretOf(r)
	isOfClients := s.cfg.ClientSecrets.Has([]byte(given))
	switch {
	case !ok:
		s.refuseMissing(w, r, "a secret is missing (Authorization: Bearer): "+s.needed(readOnly))
	case s.cfg.ReadSecrets.Has([]byte(given)):
		// A read secret can't break locks even if --admin-secret-file has it too.
		if !readOnly {
			fail(w, http.StatusForbidden, "read-only", "this secret is from --read-secret-file and is read-only: to change anything, send the one from --admin-secret-file")
		}
		return readOnly
	case s.cfg.Secrets.Has([]byte(given)):
		return true
	case isOfClients && readOnly && s.clientsMayRead():
		return true
	case isOfClients:
		s.refuseMissing(w, r, "the secret is that of the clients: "+s.needed(readOnly))
	default:
		s.refused[wrong].Add(1)
		s.wrong.Add(source(r), []byte(given), time.Now())
		s.logWrong.Log(s.cfg.Log, slog.LevelWarn, "admin request refused: wrong secret",
			slog.String("remote", r.RemoteAddr), slog.String("path", r.URL.Path))
		w.Header().Set("WWW-Authenticate", `Bearer realm="stile", error="invalid_token"`)
		refuseSecret(w, r, "the secret is wrong: "+s.needed(readOnly))
	}
	return false
}

func (s *Server) refuseMissing(w http.ResponseWriter, r *http.Request, message string) {
	s.refused[missing].Add(1)
	w.Header().Set("WWW-Authenticate", `Bearer realm="stile"`)
	refuseSecret(w, r, message)
}

// refuseSecret answers a request whose secret is missing or wrong. The page gets no 401, because a browser takes
// that status for a refusal of the password of a proxy in front of the node, and asks for that password again.
func refuseSecret(w http.ResponseWriter, r *http.Request, message string) {
	if r.Header.Get(page.Header) != "" {
		writeJSON(w, http.StatusForbidden, failure{"unauthorized", message})
		return
	}
	fail(w, http.StatusUnauthorized, "unauthorized", message)
}

// secretOf returns the secret of a request. The page sends it in a header of its
// own, because behind a proxy with a password Authorization has that password.
func secretOf(r *http.Request) (given string, ok bool) {
	if given := r.Header.Get("Stile-Secret"); given != "" {
		return given, true
	}
	scheme, given, ok := strings.Cut(r.Header.Get("Authorization"), " ")
	return given, ok && strings.EqualFold(scheme, "Bearer")
}

// source returns the address that wrong secrets are counted for; the zero value if
// the connection has no IP address.
func source(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr)
	return secrets.Source(at.Addr())
}

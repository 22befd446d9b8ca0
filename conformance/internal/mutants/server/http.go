package server

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/conformance/internal/tcp"
	"github.com/stile-lock/stile/protocol"
)

var (
	withHTTP       = Config{HTTP: true}
	secretWithHTTP = Config{HTTP: true, Secret: "open-sesame"}
)

// The bugs of the profile http.
var (
	bugTokenAsNumber = add(Mutant{Name: "token-as-number", Clause: "18.1", On: withHTTP, // tokens are JSON numbers
		Fails: []string{"S-18.1-a-lock"}})
	bugNoHolder = add(Mutant{Name: "no-holder", Clause: "18.1", On: withHTTP, // a 409 does not name the holder
		Fails: []string{"S-18.1-held"}})
	bugIgnoresWait = add(Mutant{Name: "ignores-wait", Clause: "18.1", On: withHTTP, // nothing waits
		Fails: []string{"S-18.1-one-queue"}})
	bugNotFound = add(Mutant{Name: "not-found", Clause: "18.1", On: withHTTP, // 404 instead of 410
		Fails: []string{"S-18.1-gone/renew"}})
	bugEscapedValue = add(Mutant{Name: "escaped-value", Clause: "18.1", On: withHTTP, // a value is told as on the wire
		Fails: []string{"S-18.1-watch"}})
	bugCleansPath = add(Mutant{Name: "cleans-path", Clause: "18.1", On: withHTTP, // a//b is a/b
		Fails: []string{"S-18.1-path"}})
	bugAnyParameter = add(Mutant{Name: "any-parameter", Clause: "18.1", On: withHTTP, // unknown parameters are ignored
		Fails: []string{"S-18.1-unknown"}})
	bugNoIdempotency = add(Mutant{Name: "no-idempotency", Clause: "18.2", On: withHTTP, // the Idempotency-Key is ignored
		Fails: []string{"S-18.2-again"}})
	bugWaitsForNobody = add(Mutant{Name: "waits-for-nobody", Clause: "18.2", On: withHTTP, // a request goes on after a hang-up
		Fails: []string{"S-18.2-hang-up"}})
	bugAnyOrigin = add(Mutant{Name: "any-origin", Clause: "18.3", On: withHTTP, // every web page is served
		Fails: []string{"S-18.3-origin"}})
	bugAnyHost = add(Mutant{Name: "any-host", Clause: "18.3", On: withHTTP, // every host name is served
		Fails: []string{"S-18.3-host"}})
	bugAnyBearer = add(Mutant{Name: "any-bearer", Clause: "18.3", On: secretWithHTTP, // the secret is not compared
		Fails: []string{"S-18.3-secret"}})
)

type object = map[string]any

// listenHTTP serves as much of SPEC.md 18 as the scenarios ask for, through the server's own port.
func (s *Server) listenHTTP() (err error) {
	if s.webLn, err = tcp.Listen("127.0.0.1:0"); err != nil {
		return err
	}
	s.web = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := s.answerHTTP(r)
		if w.Header().Set("Content-Type", "application/json"); status != http.StatusOK {
			w.Header().Set("Content-Type", "application/problem+json")
			body["status"] = status
		}
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body)
	})}
	go func() { _ = s.web.Serve(s.webLn) }()
	return nil
}

func (s *Server) answerHTTP(r *http.Request) (status int, body object) {
	host, _, _ := net.SplitHostPort(r.Host)
	switch {
	case r.Header.Get("Origin") != "" && s.bug != bugAnyOrigin, s.Secret == "" && host != "127.0.0.1" && s.bug != bugAnyHost:
		return http.StatusForbidden, object{"code": "unauthorized"}
	case s.Secret != "" && r.Header.Get("Authorization") != "Bearer "+s.Secret && s.bug != bugAnyBearer:
		return http.StatusUnauthorized, object{"code": "unauthorized"}
	}
	key, q, ctx := strings.TrimPrefix(r.URL.Path, "/v1/locks/"), r.URL.Query(), r.Context()
	for name := range q {
		if !slices.Contains([]string{"wait", "lease", "value", "token", "after"}, name) && s.bug != bugAnyParameter {
			return http.StatusBadRequest, object{"code": "bad-request"}
		}
	}
	wait, lease, nonce := cmp.Or(q.Get("wait"), "-1"), cmp.Or(q.Get("lease"), "0"), rand.Text()
	if id := r.Header.Get("Idempotency-Key"); id != "" && s.bug != bugNoIdempotency {
		nonce = fmt.Sprintf("%.16x", sha256.Sum256([]byte(id)))
	}
	switch s.bug {
	case bugCleansPath:
		key = path.Clean(key)
	case bugIgnoresWait:
		wait = "-1"
	case bugWaitsForNobody:
		ctx = context.WithoutCancel(ctx)
	}
	line := map[string][]string{
		http.MethodPost: {"A", key, wait, lease, nonce}, http.MethodPut: {"K", key, q.Get("token"), lease},
		http.MethodDelete: {"R", key, q.Get("token")}, http.MethodGet: {"W", key, cmp.Or(q.Get("after"), "0"), wait},
	}[r.Method]
	if q.Has("value") {
		line = append(line, "="+string(protocol.AppendEscaped(nil, q.Get("value"))))
	}
	switch a := s.ask(ctx, strings.Join(line, " ")); {
	case a.For == protocol.OpWho:
		return http.StatusOK, object{"holder": s.grantJSON(a)}
	case a.Op == protocol.OpTimeout && s.bug == bugNoHolder:
		return http.StatusConflict, object{"code": "timeout"}
	case a.Op == protocol.OpTimeout:
		return http.StatusConflict, object{"code": "timeout", "holder": s.grantJSON(s.ask(ctx, "W "+key))}
	case a.Token != 0:
		return http.StatusOK, s.grantJSON(a)
	case s.bug == bugNotFound:
		return http.StatusNotFound, object{"code": a.Code.String()}
	default:
		return http.StatusGone, object{"code": a.Code.String()}
	}
}

func (s *Server) grantJSON(a protocol.Answer) object {
	if a.Token == 0 {
		return nil
	}
	g := object{"token": strconv.FormatUint(a.Token, 10), "lease": a.Lease.Seconds(), "value": string(protocol.AppendUnescaped(nil, a.Value))}
	switch s.bug {
	case bugTokenAsNumber:
		g["token"] = a.Token
	case bugEscapedValue:
		g["value"] = string(a.Value)
	}
	return g
}

// ask returns the answer to a line, or an empty one.
func (s *Server) ask(ctx context.Context, line string) (a protocol.Answer) {
	nc, err := tcp.Dial(ctx, s.Addr())
	if err != nil {
		return a
	}
	defer func() { _ = nc.Close() }()
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	_, _ = fmt.Fprintf(nc, "%s\n%s\n", strings.TrimSpace("H 1 http "+s.Secret), line)
	in := bufio.NewScanner(nc)
	if hello := in.Scan(); hello && in.Scan() {
		_ = protocol.ParseAnswer(in.Bytes(), &a)
	}
	return a
}

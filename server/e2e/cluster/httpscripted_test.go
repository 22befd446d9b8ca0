package cluster

import (
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

const (
	recipeKey   = "crawl/https://example.com/é/../b?c=d+e%2F&f" // which proxies would change in a path
	recipeToken = "18446744073709551557"                        // which no float and no signed integer can hold
	recipeWait  = 60
)

// reply is what a scripted server does with a request.
type reply struct {
	status int // 0: it closes the connection
	body   string
	delay  time.Duration
	limit  time.Duration // if it is not 0, the body is a lease that ends so long after the first request
}

var (
	dies        = reply{}
	waits       = says(202, `{"wait":4}`)
	spent       = conflict("spent")
	gone        = says(410, `{"status":410,"code":"not-held","detail":"gone"}`)
	releasedNow = says(200, `{"token":"`+recipeToken+`"}`)
	repeated    = says(200, `{"token":"`+recipeToken+`","repeated":true}`)
)

func says(status int, body string) reply { return reply{status: status, body: body} }

func conflict(code string) reply { return says(409, `{"status":409,"code":"`+code+`","detail":"no"}`) }

func granted(lease, safeFor float64) reply {
	return says(200, fmt.Sprintf(`{"token":%q,"lease":%g,"safe_for":%g}`, recipeToken, lease, safeFor))
}

func endsAt(limit time.Duration) reply { return reply{limit: limit} }

func after(delay time.Duration, r reply) reply {
	r.delay = delay
	return r
}

// scripted is an HTTP API that replies as a recipeCase says, and checks the rules that hold for every request.
type scripted struct {
	*httptest.Server
	certificateFile string // "" without TLS

	t     *testing.T
	lease float64
	ids   *sync.Map // the Idempotency-Keys of all callers; nil: requests are not checked

	mu      sync.Mutex
	replies map[string][]reply
	log     string
	began   time.Time
	came    []time.Duration
	id      string // of the acquire; "" before the first request
	isSpent bool   // the last POST was answered with spent, so the next POST needs a new id
}

func startScripted(t *testing.T, c recipeCase, ids *sync.Map) *scripted {
	s := &scripted{t: t, lease: cmp.Or(c.lease, 60), ids: ids}
	or := func(replies []reply, success reply) []reply {
		if len(replies) == 0 {
			return []reply{success}
		}
		return replies
	}
	s.replies = map[string][]reply{
		"POST": or(c.acquire, granted(s.lease, s.lease)), "PUT": or(c.renew, granted(s.lease, s.lease)),
		"DELETE": or(c.release, releasedNow), "CANCEL": or(c.cancel, says(200, `{"cancelled":true}`)),
		"GET": {says(200, `{"holder":null}`)},
	}
	s.Server = httptest.NewUnstartedServer(s)
	t.Cleanup(s.Close)
	if !c.tls {
		s.Start()
		return s
	}
	s.StartTLS()
	s.certificateFile = filepath.Join(t.TempDir(), "ca.pem")
	ok(t, os.WriteFile(s.certificateFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	return s
}

// requests returns the kind of each request, followed by a space.
func (s *scripted) requests() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log
}

func (s *scripted) arrivals() []time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.came)
}

func (s *scripted) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := r.ParseForm()
	if err != nil { // the caller was interrupted in the middle of its request
		return
	}
	next := s.take(r)
	select {
	case <-time.After(next.delay):
	case <-r.Context().Done():
	}
	if next.status == 0 {
		hangUp(w)
		return
	}
	w.Header().Set("Location", "/login")
	w.WriteHeader(next.status)
	_, _ = io.WriteString(w, next.body)
}

// hangUp closes the connection without the end that TLS asks for.
func hangUp(w http.ResponseWriter) {
	nc, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	if secure, isTLS := nc.(*tls.Conn); isTLS {
		nc = secure.NetConn()
	}
	_ = nc.Close()
}

// take notes a request, and returns its reply.
func (s *scripted) take(r *http.Request) reply {
	s.mu.Lock()
	defer s.mu.Unlock()
	kind := r.Method
	if r.Method == http.MethodDelete && r.URL.Path == "/v1/acquires" {
		kind = "CANCEL"
	} else if r.URL.Path != "/v1/locks" {
		s.t.Errorf("%s %s is no request of the API", r.Method, r.URL)
		return dies
	}
	if s.began.IsZero() {
		s.began = time.Now()
	}
	s.log += kind + " "
	s.came = append(s.came, time.Since(s.began))
	if s.ids != nil {
		s.check(kind, r)
	}
	next := s.replies[kind][0]
	if len(s.replies[kind]) > 1 {
		s.replies[kind] = s.replies[kind][1:]
	}
	if kind == "POST" {
		s.isSpent = next == spent
	}
	if next.limit == 0 {
		return next
	}
	left := (next.limit - time.Since(s.began)).Seconds()
	if left <= 0 {
		return gone
	}
	return granted(left, left)
}

func (s *scripted) check(kind string, r *http.Request) {
	want := func(holds bool, rule string) {
		if !holds {
			s.t.Errorf("%s breaks the rule %q: %v, %v", kind, rule, r.Form, r.Header)
		}
	}
	number := func(name string) float64 {
		n, err := strconv.ParseFloat(r.Form.Get(name), 64)
		want(err == nil, name+" is a number")
		return n
	}
	want(r.Header.Get("Authorization") == "Bearer sesame", "send the secret")
	want(r.Form.Get("key") == recipeKey, "send the key as a parameter")
	if r.Method == http.MethodDelete {
		want(r.ContentLength == 0, "send no body")
	} else {
		want(number("lease") == s.lease, "always ask for the same lease")
	}
	id := r.Header.Get("Idempotency-Key")
	switch kind {
	case "PUT", "DELETE":
		want(r.Form.Get("token") == recipeToken, "send the token unchanged")
	case "CANCEL":
		want(id == s.id, "cancel with the Idempotency-Key of the acquire")
	case "POST":
		_, used := s.ids.LoadOrStore(id, true)
		if s.id == "" || s.isSpent {
			want(len(id) >= 32 && !used, "begin with a new, random Idempotency-Key")
		} else {
			want(id == s.id, "retry with the same Idempotency-Key")
		}
		wait := number("wait")
		waited := s.came[max(len(s.came)-2, 0)].Seconds() // at least until the previous request
		want(wait > 0 && wait <= recipeWait-waited+0.001, "ask for the wait that is left")
		want(number("poll") < 30, "poll")
		s.id = id
	}
}

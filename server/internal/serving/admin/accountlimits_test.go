package admin

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/serving/node"
)

// In these tests account a misbehaves, and neither account b nor the operator may notice.

// unread is the response to a client that does not read.
type unread struct {
	*httptest.ResponseRecorder
	until <-chan struct{}
}

func (u unread) Write(b []byte) (int, error) {
	<-u.until
	return u.ResponseRecorder.Write(b)
}

func TestAnAccountThatDoesNotReadDelaysOnlyItself(t *testing.T) {
	t.Parallel()
	paths := []string{"/keys", "/keys?order=longest", "/history", "/overview", "/status"}
	for _, slow := range paths {
		synctest.Test(t, func(t *testing.T) {
			h, reads := serverWithAccounts(t).handler(), make(chan struct{})
			for range maxRequestsOfAccount {
				r := httptest.NewRequest("GET", slow, nil)
				r.Header.Set("Authorization", "Bearer a")
				go h.ServeHTTP(unread{httptest.NewRecorder(), reads}, r)
			}
			synctest.Wait()
			for _, path := range paths {
				for secret, want := range map[string]int{"a": 429, "b": 200, "admin": 200} {
					if w := request(h, "GET", path, far, secret, ""); w.Code != want {
						t.Errorf("beside %s, %s gets %d for %s", slow, secret, w.Code, path)
					}
				}
			}
			close(reads)
			synctest.Wait()
			if w := request(h, "GET", slow, far, "a", ""); w.Code != 200 {
				t.Errorf("afterwards a gets %d for %s", w.Code, slow)
			}
			time.Sleep(time.Minute) // the node forgets its index
		})
	}
}

func TestTheKeysOfOneAccountDoNotHideThoseOfAnother(t *testing.T) {
	t.Parallel()
	s := serverWithAccounts(t)
	var lines strings.Builder
	for i := range 2 * topKeys {
		fmt.Fprintf(&lines, "A b/%d 0 60\nA b/%[1]d 0 60\nA b/%[1]d 0 60\n", i)
	}
	connect(t, s.cfg.Node, 2+2*topKeys, "H 1 b b\n"+lines.String()+"P done\n")
	connect(t, s.cfg.Node, 2, "H 1 a a\nA a/held 0 60\nP done\n")
	body := request(s.handler(), "GET", "/overview", far, "a", "").Body.String()
	_, busiest, _ := strings.Cut(body, `"busiest"`)
	busiest, _, _ = strings.Cut(busiest, `"longest"`)
	if !strings.Contains(busiest, "a/held") {
		t.Errorf("the busiest keys of a are %s", busiest)
	}
}

func TestAnAccountThatBreaksManyLocksFloodsNeitherLogNorEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, log := serverWithAccounts(t), new(bytes.Buffer)
		s.cfg.Log = slog.New(slog.NewTextHandler(log, nil))
		h := s.handler()
		breakAs := func(secret, key string, token int) {
			if w := request(h, "POST", "/break", far, secret, fmt.Sprintf(`{"key":%q,"token":%d}`, key, token)); w.Code != 200 {
				t.Fatal(w.Body)
			}
		}
		for i := range 2 * node.KeptEvents {
			connect(t, s.cfg.Node, 2, "H 1 a a\nA a/k 0 60\n")
			breakAs("a", "a/k", 7+i)
		}
		breakAs("b", "b/held", 4)
		if ofA, ofB := strings.Count(log.String(), "key=a/k"), strings.Count(log.String(), "key=b/held"); ofA != loggedBreaks || ofB != 1 {
			t.Errorf("the log has %d breaks of a, and %d of b", ofA, ofB)
		}
		status := request(h, "GET", "/status", far, "admin", "").Body.String()
		for _, event := range []string{"no other node is active", "b/broken", "b/held"} {
			if !strings.Contains(status, event) {
				t.Errorf("the event %q is forgotten", event)
			}
		}
	})
}

func TestAnAccountCanNotAddMetrics(t *testing.T) {
	t.Parallel()
	s := serverWithAccounts(t)
	h := s.handler()
	series := func() int {
		return strings.Count(request(h, "GET", "/metrics", far, "admin", "").Body.String(), "\nstile_")
	}
	before := series()
	for i := range 100 {
		connect(t, s.cfg.Node, 5, fmt.Sprintf("H 1 x wrong%d\nH 1 name%[1]d a\nA a/%[1]d -1 60\nA other/%[1]d 0 0\nZ %[1]d\n", i))
	}
	if after := series(); after != before {
		t.Errorf("%d series have become %d", before, after)
	}
}

// The server reads the body of a request even to refuse it, so these connections are not idle.
func TestRequestsThatNeverEndKeepNobodyOut(t *testing.T) {
	t.Parallel()
	s := serverWithAccounts(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(l, nil) }()
	defer func() { _ = s.Close() }()
	ask := func(text string) net.Conn {
		nc, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = nc.Close() })
		_ = nc.SetDeadline(time.Now().Add(20 * time.Second))
		_, _ = io.WriteString(nc, text)
		return nc
	}
	const probe = "GET /healthz HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"
	for i := range maxConnections + 20 {
		nc := ask(probe + "POST /break HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 100\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		_ = resp.Body.Close()
	}
}

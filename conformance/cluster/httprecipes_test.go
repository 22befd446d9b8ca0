package cluster

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// recipe returns the manual's example in a language, for a server at url, without its call of with_lock.
func recipe(t *testing.T, language, url string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/http.md")
	ok(t, err)
	found := regexp.MustCompile("(?s)```" + language + "\n(.*?)(\nwith_lock|```)").FindSubmatch(page)
	if found == nil {
		t.Fatalf("the page has no example in %s", language)
	}
	return strings.ReplaceAll(string(found[1]), "http://127.0.0.1:5627", url)
}

// The recipes meet a server that refuses, cuts leases, or dies.
func TestHTTPExamplesInTrouble(t *testing.T) {
	t.Parallel()
	const dies, refuses, waits, spent, gone = "dies", "refuses", "waits", "spent", "gone"
	for _, test := range []struct {
		name, language string
		answers        []string // a lease, or one of the above; the last one is repeated
		before, after  string
		requests       string
		prints         string
	}{
		{"a refusal", "sh", []string{refuses}, "(\n", ") 2>/dev/null; echo status $?", "^POST $", "status 22\n"},
		{
			"a short lease", "php", []string{"60"}, "",
			`try { with_lock('k', 1, 300, fn () => print 'works'); } catch (RuntimeException $e) { echo $e->getMessage(); }`,
			"^POST PUT DELETE $", "k: the lease exceeds max-lease",
		},
		{
			"a spent key, and a release that is repeated", "php", []string{waits, spent, "60", "60", dies, gone}, "",
			`echo with_lock('k', 9, 60, fn () => 'works');`, "^POST POST POST PUT DELETE DELETE $", "works",
		},
		{
			"a spent key, and a release that is repeated", "ruby", []string{waits, spent, "60", dies, gone}, "",
			`print with_lock("k", wait: 9, lease: 60) { "works" }`, "^POST POST POST DELETE DELETE $", "works",
		},
		{
			"an interrupted wait", "php", []string{waits}, "",
			`pcntl_async_signals(true); pcntl_signal(SIGALRM, fn () => throw new LogicException('interrupted')); pcntl_alarm(1);
			try { with_lock('k', 9, 60, fn () => print 'works'); } catch (LogicException $e) { echo $e->getMessage(); }`,
			"^(POST )+(CANCEL )+$", "interrupted",
		},
		{
			"work that outlasts the lease", "php", []string{"0.5", "0.5", dies, gone}, "",
			`try { with_lock('k', 9, 0.5, fn () => usleep(600_000)); } catch (RuntimeException $e) { echo $e->getCode(); }`,
			"^POST PUT DELETE DELETE $", "410",
		},
		{
			"a grant that has ended on its way", "ruby", []string{"0", gone}, "",
			`begin; with_lock("k", wait: 9, lease: 60) { print "works" }; rescue LockError; print "lost"; end`, "^POST PUT DELETE $", "lost",
		},
		{
			"deaths and a short lease", "ruby", []string{dies, "3", "2", dies}, "",
			`begin
			  with_lock("k", wait: 1, lease: 300) { begin; sleep 30; rescue => e; puts "swallowed"; end }
			rescue LockLost
			  puts "lost"
			end`,
			"^POST POST PUT (PUT )+$", "lost\n",
		},
	} {
		t.Run(test.language+" with "+test.name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			requests, answers := "", test.answers
			var lastID, lastAnswer string
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				mu.Lock()
				defer mu.Unlock()
				cancels := r.URL.Path == "/v1/acquires"
				requests += map[bool]string{false: r.Method, true: "CANCEL"}[cancels] + " "
				id := r.Header.Get("Idempotency-Key")
				if (r.Method == http.MethodPost || cancels) && lastID != "" && (id == lastID) == (lastAnswer == spent) {
					t.Errorf("after the answer %s, the Idempotency-Key %s is followed by %s", lastAnswer, lastID, id)
				}
				lastID, lastAnswer = id, answers[0]
				switch answers[0] {
				case dies: // without the end that TLS asks for
					if nc, _, err := http.NewResponseController(w).Hijack(); err == nil {
						if secure, isTLS := nc.(*tls.Conn); isTLS {
							nc = secure.NetConn()
						}
						_ = nc.Close()
					}
				case refuses:
					w.WriteHeader(http.StatusConflict)
				case waits:
					time.Sleep(50 * time.Millisecond)
					w.WriteHeader(http.StatusAccepted)
					_, _ = io.WriteString(w, `{"wait":4}`)
				case spent:
					w.WriteHeader(http.StatusConflict)
					_, _ = io.WriteString(w, `{"status":409,"code":"spent","detail":"over"}`)
				case gone:
					w.WriteHeader(http.StatusGone)
					_, _ = io.WriteString(w, `{"status":410,"code":"not-held","detail":"gone"}`)
				default:
					_, _ = fmt.Fprintf(w, `{"token":"1","lease":%[1]s,"safe_for":%[1]s}`, answers[0])
				}
				answers = answers[min(1, len(answers)-1):]
			}))
			defer server.Close()
			file, before := filepath.Join(t.TempDir(), "example"), test.before
			if test.language == "ruby" {
				server.StartTLS()
				ok(t, os.WriteFile(file+".pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
				before = fmt.Sprintf("ENV['SSL_CERT_FILE'] = %q\n", file+".pem")
			} else {
				server.Start()
			}
			if test.language == "sh" {
				program(t, "curl")
			}
			ok(t, os.WriteFile(file, []byte(before+recipe(t, test.language, server.URL)+test.after), 0o600))
			got := printed(t, program(t, test.language), file)
			mu.Lock()
			defer mu.Unlock()
			if got != test.prints || !regexp.MustCompile(test.requests).MatchString(requests) {
				t.Errorf("it sends %q and prints %q, want %q and %q", requests, got, test.requests, test.prints)
			}
		})
	}
}

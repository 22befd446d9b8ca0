package cluster

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
)

// recipeFiles are the examples in client/http, by the program that runs them.
var recipeFiles = map[string]string{"php": "with_lock.php", "ruby": "with_lock.rb"}

// recipeCase is one situation that every example must get right. Its server also checks each request, see scripted.
type recipeCase struct {
	name string
	// The server's replies to each kind of request. The last reply is repeated, and without any the request succeeds.
	acquire, renew, release, cancel []reply
	tls                             bool

	lease   float64 // default: 60
	seconds float64 // that the work takes
	// work is what the work does besides renewing as the manual says. It "fails" at once, "swallows" LockLost,
	// or "blocks", so that it neither renews nor can be interrupted.
	work        string
	interrupted bool // by SIGINT, during the wait
	checksTypes bool // Ruby compares each call with the signatures in with_lock.rbs

	requests string // a regular expression
	works    bool
	outcome  string
	// check may look at when the requests came, counted from the first request.
	check func(t *testing.T, came []time.Duration)
}

// The longest cases come first. Leases are long enough for a process to stall for 2 s, and a renewal may then be repeated.
var recipeCases = []recipeCase{
	{
		name: "no renewal", acquire: []reply{granted(1, 3)}, renew: []reply{dies}, lease: 1, seconds: 30, tls: true,
		requests: "POST (PUT )+DELETE ", works: true, outcome: "LockLost",
	},
	{
		name:     "a release that never gets a response",
		release:  []reply{dies},
		requests: "POST (DELETE )+", works: true, outcome: "done",
		check: lastsAtLeast(7 * time.Second),
	},
	{
		// The cancel may still arrive, so the next acquire must have a new Idempotency-Key.
		name: "a spent acquire that can't be cancelled", acquire: []reply{spent, granted(60, 60)}, cancel: []reply{dies},
		requests: "POST (CANCEL )+POST DELETE ", works: true, outcome: "done",
	},
	{
		name: "a free key", requests: "POST DELETE ", works: true, outcome: "done",
	},
	{
		name: "work that fails", work: "fails", release: []reply{gone},
		requests: "POST DELETE ", works: true, outcome: "failed",
	},
	{
		name:    "work that outlasts the first lease",
		acquire: []reply{granted(1, 4)}, renew: []reply{dies, says(503, ""), granted(1, 9)}, lease: 1, seconds: 4.2,
		requests: "POST PUT PUT (PUT )+DELETE ", works: true, outcome: "done",
	},
	{
		name:     "a long wait",
		acquire:  append(slices.Repeat([]reply{waits}, 40), granted(60, 60)),
		requests: "(POST ){41}DELETE ", works: true, outcome: "done",
		check: func(t *testing.T, came []time.Duration) {
			if took := came[40]; took > 6*time.Second {
				t.Errorf("40 polls take %v, so they don't follow each other at once", took)
			}
		},
	},
	{
		name:    "every reason for a retry",
		acquire: []reply{dies, says(429, ""), says(500, ""), conflict("superseded"), waits, spent, granted(60, 60)},
		release: []reply{dies, says(503, ""), gone}, tls: true,
		requests: "(POST ){6}CANCEL POST (DELETE ){3}", works: true, outcome: "done",
	},
	{
		name: "a timeout after a lost response", acquire: []reply{dies, conflict("timeout")}, cancel: []reply{dies, says(200, "{}")},
		requests: "POST POST CANCEL CANCEL ", outcome: "LockError",
	},
	{
		name: "a wrong secret", acquire: []reply{says(401, `{"status":401,"code":"unauthorized"}`)}, cancel: []reply{says(401, "")},
		requests: "POST CANCEL ", outcome: "LockError",
	},
	{
		name: "an interrupted wait", acquire: []reply{spent, after(50*time.Millisecond, waits)}, interrupted: true,
		requests: "POST CANCEL (POST )+CANCEL (POST )?", outcome: "interrupted",
	},
	{
		name: "a gateway's errors that look like something else",
		acquire: []reply{
			says(502, `{"message":"Bad Gateway"}`), says(503, `{"status":200,"token":"1","lease":60,"safe_for":60}`),
			says(504, `{"status":409,"code":"spent"}`), says(502, `"down"`), says(202, ""), granted(60, 60),
		},
		release:  []reply{says(502, `{"status":410}`), says(200, "OK")},
		requests: "(POST ){6}DELETE DELETE ", works: true, outcome: "done",
	},
	{
		name: "a gateway's refusal in JSON", acquire: []reply{says(403, `{"message":"Forbidden"}`)},
		requests: "POST CANCEL ", outcome: "LockError",
	},
	{
		name: "a gateway's refusal in HTML", acquire: []reply{says(409, "<h1>Conflit \xe9</h1>")},
		requests: "POST CANCEL ", outcome: "LockError",
	},
	{
		name: "a redirect", acquire: []reply{says(302, "")}, requests: "POST CANCEL ", outcome: "LockError",
	},
	{
		name: "a grant that is cut short", acquire: []reply{says(200, `{"token":"2688`), granted(60, 60)},
		requests: "POST POST DELETE ", works: true, outcome: "done",
	},
	{
		name: "a release that a proxy has repeated", release: []reply{gone},
		requests: "POST DELETE ", works: true, outcome: "done",
	},
	{
		name: "a release that a node has repeated", release: []reply{repeated},
		requests: "POST DELETE ", works: true, outcome: "done",
	},
	{
		name:    "a late release that finds the lock held",
		acquire: []reply{granted(1, 4)}, renew: []reply{granted(1, 9)}, lease: 1, work: "blocks", seconds: 4,
		requests: "POST (PUT )*DELETE ", works: true, outcome: "done",
	},
	{
		name:    "a late release that finds no lock",
		acquire: []reply{granted(1, 3)}, renew: []reply{dies}, release: []reply{gone}, lease: 1, work: "blocks", seconds: 3,
		requests: "POST (PUT )*DELETE ", works: true, outcome: "LockLost",
	},
	{
		name:    "a late release that a node has repeated",
		acquire: []reply{granted(1, 3)}, renew: []reply{dies}, release: []reply{repeated}, lease: 1, work: "blocks", seconds: 3,
		requests: "POST (PUT )*DELETE ", works: true, outcome: "LockLost",
	},
	{
		// Only safe_for, counted from the request, shows that less than half of the lease is left.
		name: "a grant that comes late", acquire: []reply{after(time.Second, granted(20, 10.5))}, lease: 20, checksTypes: true,
		requests: "POST PUT DELETE ", works: true, outcome: "done",
	},
	{
		name: "a grant that has ended on its way", acquire: []reply{granted(0, 0)}, renew: []reply{gone}, release: []reply{gone},
		requests: "POST PUT DELETE ", outcome: "LockError",
	},
	{
		name: "a renewal that has ended on its way", acquire: []reply{granted(0, 0)}, renew: []reply{granted(0, 0)},
		requests: "POST PUT DELETE ", outcome: "LockError",
	},
	{
		name: "max-lease", acquire: []reply{granted(60, 60)}, renew: []reply{granted(60, 60)}, lease: 300, seconds: 0.2,
		requests: "POST (PUT )+DELETE ", works: true, outcome: "done",
	},
	{
		name: "max-hold", acquire: []reply{granted(15, 6)}, renew: []reply{endsAt(6 * time.Second)}, seconds: 30,
		requests: "POST (PUT )+DELETE ", works: true, outcome: "LockLost",
		check: func(t *testing.T, came []time.Duration) {
			if stopped := came[len(came)-1]; stopped > 5500*time.Millisecond {
				t.Errorf("the work has stopped after %v, and the key passes on after 6 s", stopped)
			}
		},
	},
	{
		name: "a soft break", acquire: []reply{granted(1, 4)}, renew: []reply{gone}, lease: 1, seconds: 30,
		requests: "POST (PUT ){1,3}DELETE ", works: true, outcome: "LockLost",
	},
	{
		name: "a loss that the work ignores", acquire: []reply{granted(1, 4)}, renew: []reply{gone}, lease: 1, work: "swallows", seconds: 30,
		requests: "POST (PUT ){1,3}DELETE ", works: true, outcome: "LockLost",
	},
	{
		name: "a silent node", acquire: []reply{granted(1, 8)}, renew: []reply{after(time.Minute, dies), gone}, lease: 1, seconds: 30,
		requests: "POST (PUT ){2,4}DELETE ", works: true, outcome: "LockLost",
	},
}

func lastsAtLeast(least time.Duration) func(*testing.T, []time.Duration) {
	return func(t *testing.T, came []time.Duration) {
		if took := came[len(came)-1]; took < least {
			t.Errorf("it gives up after %v", took)
		}
	}
}

// recipeCommand calls with_lock. It prints the token if the work begins, and then the outcome.
func recipeCommand(t *testing.T, language, url, key string, c recipeCase) *exec.Cmd {
	t.Helper()
	caller := "testdata/recipes/" + strings.Replace(recipeFiles[language], "with_lock", "caller", 1)
	cmd := exec.Command(need.Program(t, language), caller, key, fmt.Sprint(recipeWait), fmt.Sprint(cmp.Or(c.lease, 60)), c.work, fmt.Sprint(c.seconds))
	cmd.Env = append(rig.Environ(), "no_proxy=*", "LOCKS_URL="+url, "LOCKS_SECRET=sesame")
	if c.checksTypes {
		cmd.Env = append(cmd.Env, "RUBYOPT=-rrbs/test/setup", "RBS_TEST_OPT=-I ../../../client/http", "RBS_TEST_TARGET=HttpLock,LockServer,LockResponse")
	}
	return cmd
}

// It runs alone, because so many interpreters would stall the nodes of other tests.
func TestHTTPRecipesKeepTheRules(t *testing.T) {
	// The cases mostly wait, so more of them run at once than -parallel allows.
	places := make(chan struct{}, 10)
	var ids sync.Map
	var running sync.WaitGroup
	for _, c := range recipeCases {
		for language := range recipeFiles {
			places <- struct{}{}
			running.Go(func() {
				defer func() { <-places }()
				t.Run(language+" with "+c.name, func(t *testing.T) { c.run(t, language, &ids) })
			})
		}
	}
	running.Wait()
}

func (c recipeCase) run(t *testing.T, language string, ids *sync.Map) {
	server := startScripted(t, c, ids)
	var out bytes.Buffer
	cmd := recipeCommand(t, language, server.URL, recipeKey, c)
	cmd.Env = append(cmd.Env, "SSL_CERT_FILE="+server.certificateFile)
	cmd.Stdout = &out
	caller := rig.Spawn(t, cmd)
	if c.interrupted {
		until(t, "it waits", func() bool { return len(server.arrivals()) > 2 })
		ok(t, caller.Cmd.Process.Signal(os.Interrupt))
	}
	status, err := caller.Wait(time.Minute)
	ok(t, err)
	want := c.outcome
	if c.works {
		want = recipeToken + " " + c.outcome
	}
	requests := server.requests()
	if status != 0 || out.String() != want || !regexp.MustCompile("^"+c.requests+"$").MatchString(requests) {
		t.Fatalf("it sends %q, prints %q and ends with status %d; want %q and %q", requests, &out, status, c.requests, want)
	}
	if c.check != nil {
		c.check(t, server.arrivals())
	}
}

// One node has granted an acquire whose response is lost, and a node that lacks this grant answers the retry with spent.
func TestHTTPRecipesDontWaitBehindTheirOwnLock(t *testing.T) {
	t.Parallel()
	addr := freeAddr(t, "127.0.0.1")
	rig.Serve(t, rig.Command(stiled, t.TempDir(), "--http", addr))
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	for language := range recipeFiles {
		t.Run(language, func(t *testing.T) {
			var requests atomic.Int64
			balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				r.Header.Del("Authorization")
				switch requests.Add(1) {
				case 1:
					node.ServeHTTP(httptest.NewRecorder(), r)
					hangUp(w)
				case 2:
					http.Error(w, spent.body, spent.status)
				case 3: // the first attempt to cancel
					hangUp(w)
				default:
					node.ServeHTTP(w, r)
				}
			}))
			t.Cleanup(balancer.Close)
			var out bytes.Buffer
			cmd := recipeCommand(t, language, balancer.URL, language, recipeCase{lease: 600})
			cmd.Stdout = &out
			status, err := rig.Spawn(t, cmd).Wait(rig.Patience)
			ok(t, err)
			if status != 0 || !strings.HasSuffix(out.String(), " done") {
				t.Errorf("it prints %q and ends with status %d", &out, status)
			}
		})
	}
}

package httplocks_test

import (
	"bufio"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// link is the way to a node. It can delay or lose the node's lines.
type link struct {
	mu      sync.Mutex
	stalled time.Time     // nothing arrives before then
	delay   time.Duration // of each line
	loses   string        // the next line that begins so is lost, with its connection
	then    func()        // is called at that loss
}

func (l *link) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

func (l *link) stall(d time.Duration) { l.set(func() { l.stalled = time.Now().Add(d) }) }

func (l *link) carry(node net.Conn) net.Conn {
	ours, theirs := net.Pipe()
	type late struct {
		line string
		at   time.Time
	}
	underWay, closed := make(chan late, 100), make(chan struct{})
	go func() {
		_, _ = io.Copy(node, theirs)
		_ = node.Close()
		close(closed)
	}()
	go func() {
		defer close(underWay)
		for in := bufio.NewScanner(node); in.Scan(); {
			l.mu.Lock()
			lost, then := l.loses != "" && strings.HasPrefix(in.Text(), l.loses), l.then
			if lost {
				l.loses = ""
			}
			at := time.Now().Add(max(l.delay, time.Until(l.stalled)))
			l.mu.Unlock()
			if lost {
				if then != nil {
					then()
				}
				return
			}
			underWay <- late{in.Text() + "\n", at}
		}
	}()
	go func() {
		for next := range underWay {
			select {
			case <-time.After(time.Until(next.at)):
				_, _ = io.WriteString(theirs, next.line)
			case <-closed:
			}
		}
		_ = theirs.Close()
	}()
	return ours
}

// far has a holder of k until the second 1.5, and then sends requests over the link.
func (w *world) far() {
	w.send("POST /v1/locks/k?lease=1.5").want("200", `"token":"1"`)
	w.route("far:1")
}

func TestAGrantThatWasOnItsWayForLong(t *testing.T) {
	for _, test := range []struct {
		name, lease string
		stall       time.Duration // from the second 1.4
		want        []string
		renewed     string // instead, without an Idempotency-Key
	}{
		{"not at all", "3", 0, []string{"200", `{"token":"2","lease":3,"safe_for":3.96,`}, ""},
		{"for a part of the lease", "3", 2100 * time.Millisecond, []string{"200", `{"token":"2","lease":1,"safe_for":4.455,`}, `{"token":"2","lease":3,"safe_for":6.435,`},
		{"for longer than the lease", "1", 2100 * time.Millisecond, []string{"503", "repeat the request"}, `{"token":"3","lease":1,"safe_for":4.455,`},
		{"until the connection is given up", "3", 20 * time.Second, []string{"200", `{"token":"3","lease":3,`}, ""},
	} {
		for _, header := range []string{"", "\nIdempotency-Key: n"} {
			t.Run(test.name, func(t *testing.T) {
				run(t, func(w *world) {
					w.far()
					waiter := w.send("POST /v1/locks/k?wait=60&lease=" + test.lease + header)
					time.Sleep(1400 * time.Millisecond)
					w.link.stall(test.stall)
					want := test.want
					if header == "" && test.renewed != "" {
						want = []string{"200", test.renewed}
					}
					if took := waiter.want(want...); took > test.stall+3*time.Second {
						t.Errorf("the response took %v", took)
					}
				})
			})
		}
	}
}

func TestAnswersThatAlwaysTakeLong(t *testing.T) {
	run(t, func(w *world) {
		w.route("far:1")
		w.link.set(func() { w.link.delay = 500 * time.Millisecond })
		w.send("POST /v1/locks/k?lease=2").want("200", `{"token":"1","lease":1.5,"safe_for":2.97,`)
		w.send("PUT /v1/locks/k?token=1&lease=10").want("200", `"lease":10,"safe_for":10.395,`)
		w.send("PUT /v1/locks/k?token=1&lease=2").want("200", `"lease":1.5,"safe_for":2.97,`)
		w.send("POST /v1/locks/named?lease=2\nIdempotency-Key: n").want("200", `{"token":"2","lease":1,"safe_for":2.475,`)
		w.send("POST /v1/locks/short?lease=0.3").want("503", "longer than the lease")
	})
}

func TestARenewalThatWasOnItsWayForLong(t *testing.T) {
	for lease, want := range map[string][]string{"3": {"200", `"lease":3,"safe_for":4.95`}, "1": {"410"}} {
		run(t, func(w *world) {
			w.far()
			w.link.set(func() { w.link.loses, w.link.then = "K ", func() { w.link.stall(2 * time.Second) } })
			w.send("PUT /v1/locks/k?token=1&lease=" + lease).want(want...)
		})
	}
}

func TestAReleaseWhoseAnswerIsLost(t *testing.T) {
	run(t, func(w *world) {
		w.far()
		w.link.set(func() { w.link.loses = "R " })
		w.send("DELETE /v1/locks/k?token=1").want("200", `{"token":"1","repeated":true,"key":"k"}`)
		w.wantTable(0, 0)
		w.send("DELETE /v1/locks/k?token=1").want("410")
		w.ended = true
		w.link.set(func() { w.link.loses = "E R " })
		w.send("DELETE /v1/locks/k?token=1").want("410")
	})
}

func TestAReleaseThatReachedNoNodeIsNoCopy(t *testing.T) {
	run(t, func(w *world) {
		w.route("dead:1")
		release := w.send("DELETE /v1/locks/k?token=1")
		w.route("")
		release.want("410")
	})
}

func TestAReleaseGoesOnAfterAHangUp(t *testing.T) {
	run(t, func(w *world) {
		w.send("POST /v1/locks/k").want("200")
		w.route("dead:1")
		w.send("DELETE /v1/locks/k?token=1").hangUp()
		time.Sleep(time.Second)
		w.route("")
		w.wantTable(0, 0)
	})
}

// A T answers only for its own request (SPEC.md 13.6).
func TestATimeoutAfterALostRequestIsCancelled(t *testing.T) {
	for _, isLost := range []bool{false, true} {
		run(t, func(w *world) {
			w.send("POST /v1/locks/k?lease=60").want("200")
			w.route("far:1")
			if isLost {
				w.link.set(func() { w.link.loses = "P " })
			}
			waiter := w.send("POST /v1/locks/k?wait=20")
			time.Sleep(10 * time.Second)
			var cancelled atomic.Bool
			w.link.set(func() { w.link.loses, w.link.then = "C ", func() { cancelled.Store(true) } })
			waiter.want("409")
			time.Sleep(time.Second)
			if cancelled.Load() != isLost {
				t.Errorf("a request was lost: %v; the nonce was cancelled: %v", isLost, cancelled.Load())
			}
		})
	}
}

func TestANonceThatTheFirstTryHasSpent(t *testing.T) {
	for _, header := range []string{"", "\nIdempotency-Key: n"} {
		run(t, func(w *world) {
			w.route("far:1")
			w.link.set(func() { w.link.loses = "A " })
			w.send("POST /v1/locks/k?lease=0.001"+header).want("200", `"token":"2"`)
		})
	}
}

func TestAGrantForAnotherValue(t *testing.T) {
	run(t, func(w *world) {
		post := func(query string) *pending {
			return w.send("POST /v1/locks/k?" + query + "\nIdempotency-Key: order-42")
		}
		post("lease=5&wait=9&value=a+b").want("200", `"token":"1"`)
		time.Sleep(time.Millisecond)
		post("lease=5&value=other").want("422", "another value", `"key":"k"`)
		post("").want("422", "another value")
		post("lease=5&wait=8&value=a+b").want("200", `"token":"1"`)
	})
}

func TestPolling(t *testing.T) {
	const bob = "POST /v1/locks?key=k&poll=5&wait=%s\nIdempotency-Key: bob"
	poll := func(w *world, wait string) *pending { return w.send(strings.Replace(bob, "%s", wait, 1)) }
	run(t, func(w *world) {
		w.send("POST /v1/locks/k?lease=600").want("200")
		first, cid := poll(w, "60"), w.send("POST /v1/locks/k?wait=60")
		if took := first.want("202 application/json", `{"wait":55,"key":"k"}`); took != 5*time.Second {
			t.Errorf("the response took %v", took)
		}
		w.route("other:1")
		poll(w, "55").want("202", `"wait":50`)
		if open := w.node.Status().Connections; open > 3 {
			t.Errorf("%d connections are open", open)
		}
		time.Sleep(500 * time.Millisecond)
		w.send("DELETE /v1/locks/k?token=1").want("200")
		time.Sleep(400 * time.Millisecond)
		poll(w, "49").want("200", `{"token":"2","lease":29.6,"safe_for":29.304,`)
		w.send("DELETE /v1/locks/k?token=2").want("200")
		cid.want("200", `"token":"3"`)
	})
	run(t, func(w *world) {
		w.send("POST /v1/locks/k?lease=600").want("200")
		poll(w, "5").want("409", "timeout")
	})
}

func TestACallerThatStopsPollingLeavesTheQueue(t *testing.T) {
	run(t, func(w *world) {
		w.send("POST /v1/locks/k?lease=600").want("200")
		w.send("POST /v1/locks/k?wait=60&poll=5\nIdempotency-Key: bob").want("202")
		time.Sleep(1100 * time.Millisecond)
		w.send("DELETE /v1/locks/k?token=1").want("200")
		time.Sleep(time.Second)
		w.wantTable(0, 0)
	})
}

func TestCancelling(t *testing.T) {
	const named = "\nIdempotency-Key: bob"
	run(t, func(w *world) {
		w.send("POST /v1/locks/k").want("200")
		waiter := w.send("POST /v1/locks/k?wait=60" + named)
		time.Sleep(10 * time.Second)
		w.send("DELETE /v1/acquires?key=k"+named).want("200", `{"cancelled":true,"key":"k"}`)
		waiter.want("409", "timeout")
		w.wantTable(1, 0)

		w.send("POST /v1/locks/permits?share=3" + named).want("200")
		w.send("DELETE /v1/acquires?key=permits&share=3" + named).want("200")
		w.send("DELETE /v1/acquires?key=overtaken" + named).want("200")
		w.send("POST /v1/locks/overtaken"+named).want("409", "spent")
		w.wantTable(1, 0)

		// The grant of the spare nonce.
		w.route("far:1")
		w.link.set(func() {
			w.link.loses, w.link.then = "A ", func() { _, _ = w.node.Break(w.t.Context(), []byte("spare"), 3, "") }
		})
		w.send("POST /v1/locks/spare"+named).want("200", `"token":"4"`)
		// A retry at a node that does not have that grant yet.
		w.send("POST /v1/locks/spare"+named).want("409", `"code":"spent"`, "send DELETE /v1/acquires")
		w.send("DELETE /v1/acquires?key=spare" + named).want("200")
		w.wantTable(1, 0)
	})
}

func TestAStopFinishesARequestWhoseWaitEndsSoon(t *testing.T) {
	for _, wait := range []string{"0", "0.2", "0.9"} {
		run(t, func(w *world) {
			w.route("far:1")
			w.link.stall(50 * time.Millisecond)
			request := w.send("POST /v1/locks/k?wait=" + wait + "\nIdempotency-Key: n")
			w.stop()
			request.want("200")
		})
	}
	run(t, func(w *world) {
		w.send("POST /v1/locks/k").want("200")
		early := w.send("POST /v1/locks/k?wait=5\nIdempotency-Key: early")
		time.Sleep(4500 * time.Millisecond)
		late := w.send("POST /v1/locks/k?wait=5\nIdempotency-Key: late")
		w.stop()
		early.want("409", "timeout")
		late.want("503", "stopping")
	})
}

// The connection that the next request needs is that of the request before.
func TestPollingAtTheLimitOfConnections(t *testing.T) {
	const bob = "POST /v1/locks/k?wait=60&poll=5\nIdempotency-Key: bob"
	run(t, func(w *world) {
		w.live = "bob"
		w.send("POST /v1/locks/k?lease=7").want("200")
		first, cid := w.send(bob), w.send("POST /v1/locks/k?wait=60")
		first.want("202")
		if took := w.send(bob).want("200", `"token":"2"`); took != 2*time.Second {
			t.Errorf("the grant took %v", took)
		}
		cid.hangUp()
	}, "--max-connections=2")
}

func TestAHolderAsksAgainAtALimit(t *testing.T) {
	run(t, func(w *world) {
		w.send("POST /v1/locks/k").want("200")
		w.route("full:1")
		w.send("PUT /v1/locks/k?token=1&lease=30").want("429", `"code":"limit"`)
		release := w.send("DELETE /v1/locks/k?token=1")
		time.Sleep(time.Second)
		w.route("other:1")
		release.want("200", `{"token":"1","key"`)
	})
}

// A proxy hides that the caller has left the first request.
func TestAnOldRequestDoesNotAcquireAgain(t *testing.T) {
	const bob = "POST /v1/locks/k?wait=60&lease=600\nIdempotency-Key: bob"
	run(t, func(w *world) {
		w.far()
		old := w.send(bob)
		w.link.stall(5 * time.Second)
		time.Sleep(2 * time.Second)
		w.link.set(func() { w.link.stalled = time.Time{} })
		w.send(bob).want("200", `"token":"2"`)
		w.send("DELETE /v1/locks/k?token=2").want("200")
		old.want("503")
		w.wantTable(0, 0)
	})
}

// A node that holds a request during a failover answers T, although nobody may have the key.
func TestATimeoutForAKeyThatIsFree(t *testing.T) {
	for _, header := range []string{"", "\nIdempotency-Key: n"} {
		run(t, func(w *world) {
			w.far()
			waiter := w.send("POST /v1/locks/k?wait=1.4" + header)
			time.Sleep(1300 * time.Millisecond)
			w.link.stall(300 * time.Millisecond)
			waiter.want("200", `"token":"2"`)
		})
	}
}

func TestAPollingCallerKeepsOneConnection(t *testing.T) {
	const bob = "POST /v1/locks/k?wait=60&poll=1\nIdempotency-Key: bob"
	run(t, func(w *world) {
		w.send("POST /v1/locks/k").want("200")
		w.send(bob).want("202")
		w.send(bob)
		if open := w.node.Status().Connections; open != 1 {
			t.Errorf("%d connections are open", open)
		}
	})
}

// The node of the first attempt has died with the response, and with the nonce that could cancel the grant.
func TestARetryThatMeetsItsOwnGrant(t *testing.T) {
	const advice = "release it with DELETE and the holder's token"
	run(t, func(w *world) {
		w.send("POST /v1/locks/k?name=ann&value=a").want("200")
		w.route("other:1")
		for _, retry := range []string{"", "&wait=2"} {
			w.send("POST /v1/locks/k?name=ann&value=a"+retry).want("409", `"code":"timeout"`, advice, `"holder":{"token":"1"`)
		}
		for _, other := range []string{"name=bob&value=a", "name=ann&value=b", "name=ann", "name=ann&value=a\nIdempotency-Key: new"} {
			got := <-w.send("POST /v1/locks/k?" + other).response
			if !strings.HasPrefix(got, "409") || strings.Contains(got, "DELETE") {
				t.Errorf("another caller with %q gets %s", other, got)
			}
		}
		w.send("DELETE /v1/locks/k?token=1").want("200")
		w.send("POST /v1/locks/k?name=ann").want("200")
	})
}

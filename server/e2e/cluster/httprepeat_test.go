package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestHTTPIdempotencyKeyWithOtherTerms(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, false, "--replication=quorum")
	w := c.startWeb(nil)
	want := func(node int, target, id string, status int) webAnswer {
		t.Helper()
		a := w.ask(t.Context(), node, "POST", target, id)
		if a.Status != status {
			t.Errorf("node %d answers POST %s as %s with %+v, want %d", node+1, target, id, a, status)
		}
		return a
	}
	lock := want(0, "door?value=ann&wait=60", "holder", http.StatusOK)
	permit := want(1, "permits?share=3&value=ann", "holder", http.StatusOK)
	granted := make(chan webAnswer)
	go func() { granted <- w.ask(t.Context(), 2, "POST", "door?share=0&value=bob&wait=60", "waiter") }()
	until(t, "all nodes know the waiter", func() bool { return c.status(1).Waiting+c.status(2).Waiting+c.status(3).Waiting == 3 })
	for node := range 3 {
		for _, target := range []string{"door?value=bob", "door", "door?value=ann&share=0", "permits?share=3", "permits?share=2&value=ann", "permits?value=ann"} {
			want(node, target, "holder", http.StatusUnprocessableEntity)
		}
		want(node, "door?share=0&value=cid&wait=60", "waiter", http.StatusUnprocessableEntity)
		want(node, "door?value=bob&wait=60", "waiter", http.StatusUnprocessableEntity)
		again := [2]webAnswer{want(node, "door?value=ann&wait=1&share=1", "holder", http.StatusOK), want(node, "permits?share=3&value=ann", "holder", http.StatusOK)}
		if again[0].Token != lock.Token || again[1].Token != permit.Token {
			t.Errorf("node %d repeats %+v and %+v as %+v", node+1, lock, permit, again)
		}
	}
	w.ask(t.Context(), 1, "DELETE", fmt.Sprint("door?token=", lock.Token), "")
	if a := <-granted; a.Status != http.StatusOK {
		t.Errorf("the waiter gets %+v", a)
	}
}

func TestHTTPIdempotencyKeyOfAForbiddenKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"ann": "secret-of-ann", "bob": "secret-of-bob",
		"accounts": "ann: {secret-file: ann, keys: [ann/]}\nbob: {secret-file: bob, keys: [bob/], watch: [ann/]}",
	} {
		ok(t, os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600))
	}
	w := newCluster(t, 2, false, "--accounts-file", filepath.Join(dir, "accounts")).startWeb(nil)
	for _, test := range []struct {
		caller, query string
		want          int
	}{{"ann", "value=a", 200}, {"ann", "value=b", 422}, {"bob", "value=a", 403}, {"bob", "value=b", 403}, {"bob", "value=a&share=2", 403}} {
		w.secret = "secret-of-" + test.caller
		if a := w.ask(t.Context(), 0, "POST", "ann/door?"+test.query, "order-42"); a.Status != test.want {
			t.Errorf("%+v gets %+v", test, a)
		}
	}
}

// Callers try keys that nobody else uses, and repeat their requests with the same Idempotency-Key.
func TestHTTPCallsSurviveRestarts(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, false, "--replication", mode)
			w := c.startWeb(nil)
			var callers sync.WaitGroup
			var over atomic.Bool
			var done atomic.Int64
			for caller := range 6 {
				callers.Go(func() {
					for i := 0; !over.Load() && t.Context().Err() == nil; i++ {
						w.lockOnce(t, i, fmt.Sprintf("k%d-%d", caller, i), []string{"0", "0.05", "5"}[caller%3])
						done.Add(1)
						time.Sleep(2 * time.Millisecond)
					}
				})
			}
			defer callers.Wait()
			defer over.Store(true)
			for id := 1; id <= 3; id++ {
				before := done.Load()
				until(t, "the callers are served", func() bool { return done.Load() > before+30 })
				c.stop(id)
				c.start(id, "--http", w.urls[id-1][len("http://"):])
				c.settled(1)
			}
		})
	}
}

func (w *web) lockOnce(t *testing.T, node int, key, wait string) {
	lock, _ := w.insist(t.Context(), node, "POST", key+"?wait="+wait, key)
	if lock.Status != http.StatusOK {
		t.Errorf("the POST of %s with a wait of %s s gets %+v", key, wait, lock)
		return
	}
	target := fmt.Sprint(key, "?token=", lock.Token)
	if a, _ := w.insist(t.Context(), node+1, "PUT", target+"&lease=30", ""); a.Status != http.StatusOK {
		t.Errorf("the PUT of %s gets %+v", key, a)
	}
	a, failures := w.insist(t.Context(), node+2, "DELETE", target, "")
	if a.Status != http.StatusOK && (a.Status != http.StatusGone || failures == 0) {
		t.Errorf("the DELETE of %s gets %+v", key, a)
	}
}

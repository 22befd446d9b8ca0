package admin

import (
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/serving/node"
)

func overviewOf(t *testing.T, h http.Handler) (v map[string]any) {
	t.Helper()
	code, body, _ := get(h, "GET", "/overview")
	if err := json.Unmarshal([]byte(body), &v); err != nil || code != 200 {
		t.Fatalf("%d, %v: %s", code, err, body)
	}
	return v
}

func TestOverview(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		s := newServer(t, n, "")
		s.loopback = true
		h := s.handler()
		connect(t, n, 3, "H 1 shop/7\nA a 0 600\nA b 0 600\nA b 0 600\nA b 0 600\n")
		time.Sleep(time.Millisecond)
		connect(t, n, 2, "A c 0 600\nA c 0 600\nP x\n")
		got := overviewOf(t, h)
		for path, want := range map[string]any{
			"role": "active", "epoch": 60_500_000.0, "ready": true, "started": "2026-12-01T12:30:00Z", "node": "127.0.0.1:5625", "held": 3.0, "waiting": 3.0, "connections": 2.0,
			"counts.grants.immediate": 3.0, "changes.0.reason": "no other node is active", "changes.0.token": nil,
			"busiest.0.key": "b", "busiest.0.waiting": 2.0, "busiest.0.waiters.1.addr": "this node", "busiest.0.waiters.2": nil, "busiest.0.token_text": "2", "busiest.0.holder.client": "shop/7",
			"busiest.1.key": "c", "busiest.2": nil,
			"longest.0.key": "a", "longest.1.key": "b", "longest.2.key": "c", "longest.3": nil,
		} {
			if has := at(got, path); has != want {
				t.Errorf("%s is %v, want %v", path, has, want)
			}
		}
		// Requests within overviewTTL get the same overview.
		s.cfg.History.Add(node.Event{Time: time.Now(), Kind: node.EventBreak, Key: []byte("a"), Token: 1 << 60})
		if again := overviewOf(t, h); again["time"] != got["time"] || at(again, "changes.0.kind") != "role" {
			t.Errorf("it is computed again at once: %v", again)
		}
		time.Sleep(overviewTTL)
		if token := at(overviewOf(t, h), "changes.0.token_text"); token != "1152921504606846976" {
			t.Errorf("the token is %v", token)
		}
	})
}

// A table that takes long to scan is scanned less often.
func TestTopKeysAreCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		connect(t, n, 1, "A a 0 600\n")
		looked := top{at: time.Now(), took: time.Second}
		time.Sleep(topShare*time.Second - 1)
		if looked.refresh(t.Context(), n, scope{}); len(looked.longest) > 0 {
			t.Error("it scans again too soon")
		}
		time.Sleep(1)
		if looked.refresh(t.Context(), n, scope{}); len(looked.longest) != 1 {
			t.Error("it does not scan again")
		}
	})
}

package admin

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

func TestNobodyWhoPollsWaitsForALargeTable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := serverWithAccounts(t)
		h := s.handler()
		time.Sleep(time.Second)
		s.cfg.Node.Table().With(0, func(shard *locktable.Shard) { // only their number matters
			for i := range 50_000 {
				shard.Acquire(locktable.Time(time.Second), &locktable.Acquire{Key: fmt.Append(nil, "z/", i), Lease: time.Hour}, locktable.Refusals{})
				shard.Effects()
			}
		})
		// Listings have taken all of their turns.
		for _, turn := range []chan struct{}{s.listings.accounts, s.listings.operators, s.listings.operators} {
			turn <- struct{}{}
		}
		poll := func(secret, path string) string {
			r, w := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+secret)
			r.Header.Set("Prefer", "wait=0")
			h.ServeHTTP(w, r)
			time.Sleep(overviewTTL)
			return w.Body.String()
		}
		for _, tc := range []struct{ secret, path, first, second string }{
			{"admin", "/metrics", "\nstile_oldest_waiter_seconds 0\n", "\nstile_oldest_grant_seconds 1.1\n"},
			{"admin", "/keys?order=longest&prefix=b", `"scan_pending": true`, "b/held"},
			{"admin", "/keys?prefix=a/", `"scan_pending": true`, "a/held"},
			{"admin", "/overview", `"scan_time"`, "b/held"},
			{"a", "/overview", `"scan_pending": true`, "a/held"},
			{"b", "/keys?order=longest", `"scan_pending": true`, "b/held"},
		} {
			first, second := poll(tc.secret, tc.path), poll(tc.secret, tc.path)
			if !strings.Contains(first, tc.first) || strings.Contains(first, "stile_oldest_grant_seconds") {
				t.Errorf("%s of %s is at first %s", tc.path, tc.secret, first)
			}
			showsOthers := tc.secret == "a" && strings.Contains(second, "b/held") || tc.secret == "b" && strings.Contains(second, "a/held")
			if !strings.Contains(second, tc.second) || strings.Contains(second, "scan_pending") || showsOthers {
				t.Errorf("%s of %s is then %s", tc.path, tc.secret, second)
			}
		}
		<-s.listings.operators
		body := request(h, "GET", "/keys?order=longest&prefix=shared/", far, "admin", "").Body.String()
		if !strings.Contains(body, "shared/of-a") || strings.Contains(body, "scan_pending") {
			t.Errorf("a request without Prefer gets %s", body)
		}
	})
}

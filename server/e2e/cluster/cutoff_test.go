package cluster

import (
	"net/http"
	"testing"
	"time"
)

// A standby reaches the other standby, and not the active node. Load balancers must leave it out, and its callers
// must soon be free to ask elsewhere.
func TestCutOffStandby(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3, true, "--replication="+mode, "--failure-timeout=2s", "--startup-timeout=5s")
			w := c.startWeb(nil)
			ready := func() int {
				resp, err := w.client.Get(w.urls[2] + "/readyz")
				ok(t, err)
				ok(t, resp.Body.Close())
				return resp.StatusCode
			}
			until(t, "the standby is ready", func() bool { return ready() == http.StatusOK })

			c.Net.Cut(1, 3)
			until(t, "the standby redirects by the word of the other one, and refuses at once", func() bool {
				s, asked := c.status(3), time.Now()
				a := w.ask(t.Context(), 2, http.MethodGet, "key", "")
				return s.Cluster.Mode == "redirect" && a.Code == "no-active" && time.Since(asked) < time.Second
			})
			if status := ready(); status != http.StatusServiceUnavailable {
				t.Errorf("/readyz of the HTTP port returns %d", status)
			}

			c.Net.Heal()
			until(t, "the standby is ready and serves again", func() bool {
				return ready() == http.StatusOK && w.ask(t.Context(), 2, http.MethodGet, "key", "").Status == http.StatusOK
			})
		})
	}
}

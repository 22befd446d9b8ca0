package cluster

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol/testca"
)

// An operator has the admin address of one standby, which has restarted and so has no history of its own.
func TestAdminCommandsThroughAStandby(t *testing.T) {
	t.Parallel()
	stile, secret := built(t, "stile"), fileWith(t, "the-secret-of-the-admin")
	c := startCluster(t, 3, false, append([]string{"--admin-secret-file", secret}, steady...)...)
	held := c.hold(1, 2, rig.Patience*10)
	c.released(1, held[:1])
	c.stop(3)
	c.start(3)
	c.settled(1)
	prints := func(want string, args ...string) {
		t.Helper()
		status, out := output(t, stile, append(args, "--admin", c.Node(3).Admin, "--admin-secret-file", secret)...)
		if status != 0 || !strings.Contains(out, want) {
			t.Errorf("stile %s: status %d, want 0 and %q:\n%s", args, status, want, out)
		}
	}
	prints(`"active": true`, "keys", "--json")
	prints(held[0].key, "history")
	prints(held[1].key, "break", "--yes", held[1].key, "--token", fmt.Sprint(held[1].token))
	prints("broken by 127.0.0.1:", "history")
	prints("Node 1 is active", "handoff")
	c.settled(2)
	c.stop(1)
	prints("can't forward the request to node 0", "history")
}

// Each of the two nodes has secrets of its own, and both must accept the caller.
func TestForwardedAdminRequestsGetNoRight(t *testing.T) {
	t.Parallel()
	ca := testca.New(t, "ours")
	c := newCluster(t, 3, false, append([]string{"--tls-client-ca", ca.File}, steady...)...)
	c.start(1, append(tlsFlags(c, ca, 1), "--admin-secret-file", fileWith(t, "of-both\nof-the-active"))...)
	c.start(2, append(tlsFlags(c, ca, 2), "--admin-secret-file", fileWith(t, "of-both\nof-the-standby"))...)
	c.start(3, tlsFlags(c, ca, 3)...)
	c.settled(1)
	for _, test := range []struct {
		at                   int
		request, to, headers string
		status               int
		want                 string
	}{
		{2, "POST /break", "active", "Stile-Secret: of-both", 404, "not-held"},
		{2, "POST /break", "", "Stile-Secret: of-both", 421, "not-active"},
		{2, "POST /break", "active", "Stile-Secret: of-the-active", 401, "wrong"},
		{2, "POST /break", "active", "Stile-Secret: of-the-standby", 401, "wrong"},
		{2, "POST /break", "active", "", 401, "missing"},
		{3, "GET /keys", "active", "", 200, `"active": true`},
		{3, "GET /keys", "active", "Via: 1.1 stiled", 401, "missing"},
		{3, "GET /keys?a;b", "active", "", 400, "semicolon"},
		{3, "GET /keys", "1", "", 200, `"node": "` + c.Node(2).Advertise},
		{3, "GET /keys", "2", "", 200, `"node": "` + c.Node(3).Advertise},
		{3, "GET /keys", c.Node(1).Advertise, "", 400, "want active, or the id"},
	} {
		method, path, _ := strings.Cut(test.request, " ")
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+c.Node(test.at).Admin+path, nil)
		ok(t, err)
		if method == http.MethodPost {
			r.Body = io.NopCloser(strings.NewReader(`{"key": "k", "token": 1}`))
		}
		r.Header.Set("Stile-Node", test.to)
		name, value, found := strings.Cut(test.headers, ": ")
		if found {
			r.Header.Set(name, value)
		}
		response, err := (&http.Client{Timeout: rig.Patience}).Do(r)
		ok(t, err)
		body, err := io.ReadAll(response.Body)
		ok(t, err)
		ok(t, response.Body.Close())
		if response.StatusCode != test.status || !strings.Contains(string(body), test.want) {
			t.Errorf("%+v: got %d %s", test, response.StatusCode, body)
		}
	}
}

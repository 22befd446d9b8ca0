package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

func TestClientSecretOnlyReads(t *testing.T) {
	n := newNode(t)
	for admin, want := range map[string]struct{ read, change int }{
		"":       {http.StatusOK, http.StatusForbidden},
		"s3cret": {http.StatusUnauthorized, http.StatusUnauthorized},
	} {
		s := newServer(t, n, admin)
		s.cfg.ClientSecrets, s.cfg.RequireSecret, s.loopback = secrets.NewSet([]byte("client")), true, true
		for route, status := range map[string]int{
			"GET /keys": want.read, "GET /metrics": want.read,
			"POST /break": want.change, "POST /soft-break": want.change, "GET /debug/pprof/heap": want.change,
		} {
			method, path, _ := strings.Cut(route, " ")
			w := request(s.handler(), method, "http://localhost"+path, here, "client", toBreak)
			namesTheSecret := status == http.StatusOK || strings.Contains(w.Body.String(), "--admin-secret-file")
			if w.Code != status || !namesTheSecret {
				t.Errorf("with the admin secret %q, %s: %d %s", admin, route, w.Code, w.Body)
			}
			checkRefusal(t, w)
		}
		if s.refused[wrong].Load() > 0 {
			t.Error("the clients' secret counts as a guess")
		}
	}
}

func TestRefusalNamesTheSecret(t *testing.T) {
	n := newNode(t)
	set := secrets.NewSet([]byte("s3cret"))
	for _, tc := range []struct {
		change func(*Config)
		status int
		says   string
	}{
		{func(c *Config) { c.ClientSecrets = set }, 401, "the node's --secret-file"},
		{func(c *Config) { c.ClientSecrets, c.Secrets = set, set }, 401, `the node's --admin-secret-file"`},
		{func(c *Config) { c.ReadSecrets, c.Secrets = set, set }, 401, "--read-secret-file or --admin-secret-file"},
		{func(c *Config) { c.Accounts = accounts.NewRegistry() }, 401, "until the node has --read-secret-file"},
		{func(*Config) {}, 403, "give the node --read-secret-file"}, // only mTLS
	} {
		for _, loopback := range []bool{true, false} {
			s := newServer(t, n, "")
			s.cfg.RequireSecret, s.loopback = true, loopback
			tc.change(&s.cfg)
			for _, path := range []string{"/status", "/keys", "/overview", "/history", "/accounts", "/metrics"} {
				w := request(s.handler(), "GET", "http://localhost"+path, here, "", "")
				if w.Code != tc.status || !strings.Contains(w.Body.String(), tc.says) {
					t.Errorf("%s, loopback %t: %d %s, want %q", path, loopback, w.Code, w.Body, tc.says)
				}
				checkRefusal(t, w)
			}
			for _, path := range []string{"/healthz", "/readyz", "/active", "/"} {
				w := request(s.handler(), "GET", "http://localhost"+path, here, "", "")
				if w.Code != http.StatusOK {
					t.Errorf("%s, loopback %t: %d %s", path, loopback, w.Code, w.Body)
				}
			}
		}
	}
}

package admin

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/serving/node"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// Account a holds a/held and shared/of-a, account b likewise; each has had a key broken before.
func serverWithAccounts(t *testing.T) *Server {
	f, err := accounts.Parse([]byte("a: {secret-file: a, keys: [a/, shared/], watch: b/, max-held: 4}\nb: {secret-file: b, keys: [b/, shared/]}"), accounts.Sources{
		Secrets: func(name string) ([][]byte, error) { return [][]byte{[]byte(name)}, nil },
		Taken:   func([]byte) string { return "" },
	})
	if err != nil {
		t.Fatal(err)
	}
	cfg, last := settings(t), uint64(0)
	cfg.Accounts = accounts.NewRegistry()
	cfg.Accounts.Replace(f)
	n := node.New(node.Config{Config: cfg, Tokens: func() (uint64, bool) { last++; return last, true }})
	t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	s := newServer(t, n, "admin")
	s.cfg.Accounts, s.cfg.ReadSecrets = cfg.Accounts, secrets.NewSet([]byte("read"))
	s.cfg.HandOff = func(context.Context, int) (uint8, error) { return 1, nil }
	for i, name := range []string{"a", "b"} {
		connect(t, n, 4, strings.ReplaceAll("H 1 X X\nA X/held 0 60\nA shared/of-X 0 60\nA X/broken 0 60\n", "X", name))
		if w := request(s.handler(), "POST", "/break", far, "admin", fmt.Sprintf(`{"key":"%s/broken","token":%d}`, name, 3+3*i)); w.Code != 200 {
			t.Fatal(w.Body)
		}
	}
	return s
}

func TestEveryRouteWithEverySecret(t *testing.T) {
	const open, read, admin = "200 200 200 200 200", "401 401 200 200 200", "401 401 403 200 403"
	for _, tt := range []struct {
		request, statuses string // without a secret, with a wrong one, the one for reading, the admin's, and that of account a
		own, others       string // what the answers show
	}{
		{"GET /healthz", open, "", ""},
		{"GET /readyz", open, "", ""},
		{"GET /status", read, "a/broken", "b/broken"},
		{"GET /overview", read, "a/held", "b/"},
		{"GET /keys", read, "a/held", "b/held"},
		{"GET /keys?key=b/held", read, "", "b/held"},
		{"GET /keys?prefix=b/", read, "", "b/held"},
		{"GET /keys?order=longest", read, "a/held", "b/held"},
		{"GET /history", read, "a/broken", "b/broken"},
		{"GET /history?key=b/broken", read, "", "b/broken"},
		{"GET /history?after=a", "401 401 400 400 400", "", ""},
		{"GET /metrics", "401 401 200 200 403", "", `stile_account_quota_used_ratio{account="a",quota="max-held"} 0.5`},
		{"GET /debug/pprof/", admin, "", ""},
		{"GET /debug/pprof/heap", admin, "", ""},
		{"GET /accounts", read, `"max_held": 4`, `"name": "b"`},
		{"GET /accounts?account=b", "401 401 200 200 403", "", `"name": "b"`},
		{"GET /accounts?account=c", "401 401 404 404 403", "", ""},
		{"GET /accounts?acount=a", "401 401 400 400 400", "", ""},
		{"GET /old-secrets", read, `"total": 0`, ""},
		{"GET /old-secrets?account=b", "401 401 200 200 403", "", ""},
		{"POST /old-secrets/close?account=a", admin, "", ""},
		{"POST /old-secrets/close", "401 401 403 400 403", "", ""},
		{`POST /handoff {}`, admin, "", ""},
		{`POST /break {"key":"a/held","token":1}`, "401 401 403 200 200", "", ""},
		{`POST /break {"key":"shared/of-a","token":2}`, "401 401 403 200 200", "", ""},
		{`POST /break {"key":"b/held","token":4}`, admin, "", ""},
		{`POST /break {"key":"shared/of-b","token":5}`, admin, "", ""},
		{`POST /break {"key":"b/free","token":4}`, "401 401 403 404 403", "", ""},
	} {
		f, h := append(strings.Fields(tt.request), ""), serverWithAccounts(t).handler()
		for i, secret := range []string{"", "wrong", "read", "admin", "a"} {
			if secret == "a" && f[0] == "POST" {
				h = serverWithAccounts(t).handler() // the admin has broken the lock
			}
			w := request(h, f[0], f[1], far, secret, f[2])
			body, want := w.Body.String(), strings.Fields(tt.statuses)[i]
			if fmt.Sprint(w.Code) != want || w.Code == 200 && !strings.Contains(body, tt.own) ||
				tt.others != "" && strings.Contains(body, tt.others) != (w.Code == 200 && secret != "a") {
				t.Errorf("%s with the secret %q: want %s, got %d %.2000s", tt.request, secret, want, w.Code, body)
			}
		}
	}
}

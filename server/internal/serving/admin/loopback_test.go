package admin

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// statusOfRaw sends the head of a request as it is written, and returns the status of the response.
func statusOfRaw(t *testing.T, addr, head string) int {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(30 * time.Second))
	_, _ = io.WriteString(nc, head+"\r\n\r\n")
	resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

func TestWhichRequestIsLocal(t *testing.T) {
	t.Parallel()
	var addrs []string
	for _, change := range []func(*Config){
		func(c *Config) { c.Secrets, c.ClientSecrets = nil, nil },
		func(*Config) {},
		func(c *Config) { c.RequireSecret = true },
		func(c *Config) { c.Secrets, c.ClientSecrets, c.Accounts = nil, nil, accounts.NewRegistry() },
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		s := newServer(t, newNode(t), "admin")
		s.cfg.ClientSecrets, s.cfg.ProxyProtocol = secrets.NewSet([]byte("client")), true
		change(&s.cfg)
		go func() { _ = s.Serve(l, nil) }()
		t.Cleanup(func() { _ = s.Close() })
		addrs = append(addrs, l.Addr().String())
	}
	const (
		direct = "GET /keys HTTP/1.1\r\nHost: 127.0.0.1:5626"
		nginx  = "GET /keys HTTP/1.0\r\nHost: 127.0.0.1:5626\r\nConnection: close"
		bearer = "\r\nAuthorization: Bearer "
	)
	local, foreign := [4]int{200, 200, 401, 200}, [4]int{200, 401, 401, 401}
	// The statuses of a node without secrets, with secrets, with RequireSecret, and with accounts only.
	for head, want := range map[string][4]int{
		direct:                                                   local,
		direct + "\r\nConnection: close":                         local,
		"GET /keys HTTP/1.0\r\nHost: localhost":                  local,
		direct + bearer + "wrong":                                foreign,
		direct + "\r\nStile-Secret: wrong":                       foreign,
		direct + bearer + "client":                               {200, 200, 401, 401},
		direct + bearer + "admin":                                {200, 200, 200, 401},
		nginx:                                                    foreign,
		nginx + bearer + "client":                                foreign,
		nginx + bearer + "admin":                                 {200, 200, 200, 401},
		direct + "\r\nx-forwarded-for: ::1":                      foreign,
		direct + "\r\nX-Forwarded-For:":                          foreign,
		direct + "\r\nX-Real-IP: 192.0.2.7":                      foreign,
		direct + "\r\nForwarded: for=192.0.2.7":                  foreign,
		direct + "\r\nVia: 1.1 proxy":                            foreign,
		"PROXY TCP4 192.0.2.7 192.0.2.9 40000 5626\r\n" + direct: foreign,
		"GET /keys HTTP/1.1\r\nHost: locks.example":              {403, 401, 401, 401},
		"GET /readyz HTTP/1.0\r\nConnection: close\r\nVia: x":    {200, 200, 200, 200},
	} {
		var got [4]int
		for i, addr := range addrs {
			got[i] = statusOfRaw(t, addr, head)
		}
		if got != want {
			t.Errorf("%q: %v, want %v", head, got, want)
		}
	}
}

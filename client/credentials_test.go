package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A lock outlives a change of the secret: each connection is made with what
// Credentials gives at that moment. While that is wrong, or can't be had, a
// keep says so.
func TestCredentialsOfEachConnection(t *testing.T) {
	virtual(t, func(w *world) {
		var accepted, given atomic.Value
		accepted.Store("old")
		given.Store("old")
		s := w.server("n0:5625", obliging, func(s *server) {
			s.hello = func(c *sconn, text string) bool {
				if strings.HasSuffix(text, " "+accepted.Load().(string)) {
					return false // answered as usual
				}
				c.send("E H 1 unauthorized")
				c.Close()
				return true
			}
		})
		c := w.client("n0:5625", Plaintext(), Secret("never-sent"), Credentials(func(context.Context) (string, *tls.Config, error) {
			secret := given.Load().(string)
			if secret == "" {
				return "", nil, errors.New("the file is gone")
			}
			return secret, nil, nil
		}))
		l := w.must(c, "k", Lease(time.Minute))
		accepted.Store("new")
		s.cut()
		for _, test := range []struct{ secret, want string }{
			{"old", "unauthorized"}, {"", "the file is gone"}, {"no secret", "a secret is 1 to 255 bytes"},
		} {
			given.Store(test.secret)
			ctx, cancel := context.WithTimeout(bg, 7*time.Second)
			err := l.Keep(ctx, time.Minute)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("with %q: %v; want the reason %q", test.secret, err, test.want)
			}
		}
		given.Store("new")
		if err := l.Keep(bg, time.Minute); err != nil {
			t.Errorf("with the new secret: %v", err)
		}
	})
}

// The same holds for the settings of TLS, as when the authority changes.
func TestCredentialsWithTLS(t *testing.T) {
	_, before := certificate(t, "n0")
	cert, now := certificate(t, "n0")
	virtual(t, func(w *world) {
		var roots atomic.Pointer[x509.CertPool]
		roots.Store(before)
		s := w.tlsServer("n0:5625", cert, "A k 1 30", make(chan string, 16))
		defer s.Close()
		c := w.client("n0:5625", Credentials(func(context.Context) (string, *tls.Config, error) {
			return "s3cret", &tls.Config{RootCAs: roots.Load(), Time: func() time.Time { return x509Now }}, nil
		}))
		defer c.Close()
		if _, err := c.Acquire(bg, "k"); !errors.Is(err, ErrNoConnection) {
			t.Errorf("with the authority of before: %v", err)
		}
		roots.Store(now)
		w.must(c, "k")
	})
}

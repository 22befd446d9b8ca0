package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// noteHellos has a server put the text of each hello into hellos.
func noteHellos(hellos chan<- string) func(*server) {
	return func(s *server) {
		s.hello = func(_ *sconn, text string) bool {
			hellos <- text
			return false
		}
	}
}

func TestWhereTheSecretGoesWithoutTLS(t *testing.T) {
	for name, test := range map[string]struct {
		given, server string
		option        Option // without one, the Dialer gets the given address
		isSent        bool
	}{
		"loopback":                     {"127.0.0.9:1", "127.0.0.9:1", lookingUp(0), true},
		"loopback of IPv6":             {"[::1]:1", "[::1]:1", lookingUp(0), true},
		"mapped loopback":              {"[::ffff:127.0.0.1]:1", "[::ffff:127.0.0.1]:1", lookingUp(0), true},
		"the unspecified address":      {"0.0.0.0:1", "0.0.0.0:1", lookingUp(0), true},
		"a name of loopback":           {"locks:1", "127.0.1.1:1", lookingUp(0, "127.0.1.1"), true},
		"another machine":              {"10.0.0.1:1", "10.0.0.1:1", lookingUp(0), false},
		"another machine, mapped":      {"[::ffff:10.0.0.1]:1", "[::ffff:10.0.0.1]:1", lookingUp(0), false},
		"localhost as another machine": {"localhost:1", "10.0.0.1:1", lookingUp(0, "10.0.0.1"), false},
		"a name of both kinds":         {"locks:1", "10.0.0.1:1", lookingUp(0, "10.0.0.1", "127.0.0.1"), false},
		"localhost for a Dialer":       {"localhost:1", "localhost:1", Name("me"), true},
		"another name for a Dialer":    {"locks:1", "locks:1", Name("me"), false},
		"Plaintext":                    {"locks:1", "locks:1", Plaintext(), true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				hellos := make(chan string, 16)
				w.server(test.server, obliging, noteHellos(hellos))
				_, err := w.client(test.given, Secret("sesame"), test.option).Acquire(bg, "k")
				isSent := len(hellos) > 0 && strings.HasSuffix(<-hellos, " sesame")
				if isSent != test.isSent || (err == nil) != test.isSent {
					t.Errorf("the secret was sent: %v; the acquire: %v", isSent, err)
				}
			})
		})
	}
}

func TestARefusedAddressIsLoggedOnceAndSkipped(t *testing.T) {
	for _, addrs := range []string{"10.0.0.1:1,127.0.0.1:1", "both:1"} {
		virtual(t, func(w *world) {
			far := w.server("10.0.0.1:1", obliging)
			w.server("127.0.0.1:1", obliging)
			log := &logWriter{before: func() {}}
			c := w.client(addrs, Secret("sesame"), lookingUp(0, "10.0.0.1", "127.0.0.1"), FreeAfterExit(time.Second), log.option(), func(c *config) { c.dialLifeline = w.net.DialContext })
			w.must(c, "k", Lease(30*time.Second))
			time.Sleep(time.Minute)
			synctest.Wait()
			warnings := log.count("level=WARN msg=\"stile: an address beyond loopback is skipped")
			if warnings != 1 || len(far.openings()) > 0 {
				t.Errorf("%s: %d warnings, and connections at %v", addrs, warnings, far.openings())
			}
		})
	}
}

func TestACallFailsAtOnceIfEveryAddressIsRefused(t *testing.T) {
	for name, call := range map[string]func(*Client) error{
		"do":   func(c *Client) error { return c.Do(bg, "k", noWork) },
		"lead": func(c *Client) error { return c.Lead(bg, "k", func(context.Context, *Lock) error { return nil }) },
		"watch": func(c *Client) (err error) {
			for _, err = range c.Watch(bg, "k") {
				break
			}
			return err
		},
	} {
		virtual(t, func(w *world) {
			c := w.client("10.0.0.1:1,10.0.0.2:1", Secret("sesame"), lookingUp(0), RetryFor(time.Hour))
			defer time.AfterFunc(time.Second, func() { _ = c.Close() }).Stop()
			err := call(c)
			if err == nil {
				t.Errorf("%s succeeds", name)
				return
			}
			namesBoth := strings.Contains(err.Error(), "use TLS") && strings.Contains(err.Error(), "option plaintext")
			if !errors.Is(err, ErrNoConnection) || !namesBoth || w.ms() > 100 {
				t.Errorf("%s, after %d ms: %v", name, w.ms(), err)
			}
		})
	}
}

func TestPlaintextFromTheEnvironment(t *testing.T) {
	for value, want := range map[string]bool{"true": true, "On": true, "0": false} {
		cfg, _, err := fromEnv([]string{"STILE_PLAINTEXT=" + value})
		if err != nil || cfg.plaintext != want {
			t.Errorf("%s: %v, %v", value, cfg.plaintext, err)
		}
	}
}

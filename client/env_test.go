package client

import (
	"bytes"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol/testca"
)

func fromEnv(variables []string, opts ...Option) (config, string, error) {
	cfg := newConfig(opts)
	addrs, err := cfg.readEnv(func(name string) (string, bool) {
		for _, v := range variables {
			if value, ok := strings.CutPrefix(v, name+"="); ok {
				return value, true
			}
		}
		return "", false
	})
	return cfg, addrs, err
}

func TestEnvironment(t *testing.T) {
	cfg, addrs, err := fromEnv([]string{"STILE_ADDRS=", "STILE_TLS=No", "STILE_OF_THE_PROGRAM=1"})
	if check(t, err); addrs != "127.0.0.1:5625" || cfg.tlsFiles != nil || cfg.name != defaultName() {
		t.Errorf("the defaults: %s, %+v", addrs, cfg)
	}

	ca := testca.New(t, "ours")
	cert, key := ca.Issue("client", nil, nil)
	file := filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(file, []byte("sesame\n"), 0o600))
	all := []string{
		"STILE_ADDRS=a,b:1", "STILE_ADDR=c", "STILE_NAME=ann", "STILE_RETRY_FOR=1m30s", "STILE_SECRET_FILE=" + file,
		"STILE_TLS=false", "STILE_TLS_CA=" + ca.File, "STILE_TLS_CERT=" + cert, "STILE_TLS_KEY=" + key,
	}
	cfg, addrs, err = fromEnv(all)
	check(t, err)
	secret, tls, err := cfg.current(bg)
	check(t, err)
	if addrs != "a,b:1" || cfg.name != "ann" || cfg.retryFor != 90*time.Second || secret != "sesame" || !tls.RootCAs.Equal(ca.Pool) || len(tls.Certificates) != 1 {
		t.Errorf("all variables: %s, %+v, %+v", addrs, cfg, tls)
	}

	ca.IssueTo(cert, key, "renewed", nil, nil)
	_, tls, err = cfg.current(bg)
	if check(t, err); tls.Certificates[0].Leaf.Subject.CommonName != "renewed" {
		t.Error("a new connection has the old certificate")
	}

	tls.ServerName = "mine"
	cfg, _, err = fromEnv(all, Name("bob"), RetryFor(0), Secret("other"), TLS(tls))
	check(t, err)
	secret, tls, err = cfg.current(bg)
	if check(t, err); cfg.name != "bob" || cfg.retryFor != 0 || secret != "other" || tls.ServerName != "mine" {
		t.Errorf("options must win: %+v", cfg)
	}
}

func TestBadEnvironment(t *testing.T) {
	for variable, want := range map[string]string{
		"STILE_ADDRS=a:b":         "host:port",
		"STILE_ADDR=a":            "STILE_ADDRS",
		"STILE_ADDRESS=a":         "STILE_ADDRS",
		"STILE_SECRET=sesame":     "STILE_SECRET_FILE",
		"STILE_SECRET_FILE=gone":  "gone",
		"STILE_NAME=a b":          "1 to 64 bytes",
		"STILE_RETRY_FOR=30":      "with a unit",
		"STILE_RETRY_FOR=-1s":     "below 0",
		"STILE_TLS=maybe":         "write true",
		"STILE_TLS_CA=":           "without a value",
		"STILE_TLS_CA=go.mod":     "no certificate",
		"STILE_TLS_KEY=something": "set both",
	} {
		name, _, _ := strings.Cut(variable, "=")
		_, _, err := fromEnv([]string{variable})
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "sesame") {
			t.Errorf("%s: %v", variable, err)
		}
	}
}

func TestDialEnv(t *testing.T) {
	t.Setenv("STILE_ADDRS", "n0")
	virtual(t, func(w *world) {
		w.server("n0:5625", obliging)
		c, err := DialEnv(bg, Dialer(w.net.DialContext))
		check(t, err)
		check(t, c.Do(bg, "k", noWork))
		check(t, c.Close())
	})
	t.Setenv("STILE_ADDRS", "n0:0")
	_, err := DialEnv(bg)
	wantErr(t, err, ErrInvalid, DidNotHappen)
}

func FuzzAddresses(f *testing.F) {
	f.Add("a, b:1,::1,[::2],10.0.0.1")
	f.Fuzz(func(t *testing.T, text string) {
		list, _ := parseAddresses(text)
		for _, a := range list {
			if host, port, err := net.SplitHostPort(a.Text); err != nil || host != a.Host || port != a.Port {
				t.Errorf("%+v: %v", a, err)
			}
		}
	})
}

func FuzzMalformedPEM(f *testing.F) {
	f.Add([]byte("-----BEGIN A-----\nAAAA\n-----END A-----\n -----BEGIN"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if n := firstMalformed(text); n < 0 || n > bytes.Count(text, []byte("-----BEGIN")) {
			t.Errorf("block %d", n)
		}
	})
}

func TestSwitchTakesOnAndOff(t *testing.T) {
	for text, want := range map[string]bool{"on": true, "ON": true, "off": false, "Off": false} {
		cfg, _, err := fromEnv([]string{"STILE_TLS=" + text})
		check(t, err)
		if got := cfg.tlsFiles != nil; got != want {
			t.Errorf("with STILE_TLS=%s, TLS is %v", text, got)
		}
	}
}

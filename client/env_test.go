package client

import (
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
	cfg, addrs, err := fromEnv([]string{"STILE_TLS=No", "STILE_OF_THE_PROGRAM=1"})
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
		"STILE_ADDRS=":            "without a value",
		"STILE_ADDRS= ":           "without a value",
		"STILE_SECRET=sesame":     "STILE_SECRET_FILE",
		"STILE_SECRET_FILE=gone":  "gone",
		"STILE_NAME=a b":          "1 to 64 bytes",
		"STILE_RETRY_FOR=30":      "with a unit",
		"STILE_RETRY_FOR=-1s":     "below 0",
		"STILE_TLS=maybe":         "write true",
		"STILE_PLAINTEXT=maybe":   "write true",
		"STILE_PLAINTEXT=":        "without a value",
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

func TestFilesAsEditorsSaveThem(t *testing.T) {
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("client", nil, nil)
	secretFile := filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(secretFile, []byte("sesame\n"), 0o600))
	saved := func(name, mark, lineEnd string) string {
		text, err := os.ReadFile(name)
		check(t, err)
		name = filepath.Join(t.TempDir(), "saved")
		check(t, os.WriteFile(name, []byte(mark+strings.ReplaceAll(string(text), "\n", lineEnd)), 0o600))
		return name
	}
	for _, form := range []struct{ mark, lineEnd string }{{"\ufeff", "\n"}, {"", "\r\n"}, {"\ufeff", "\r\n"}} {
		var variables []string
		for variable, name := range map[string]string{"SECRET_FILE": secretFile, "TLS_CA": ca.File, "TLS_CERT": cert, "TLS_KEY": key} {
			variables = append(variables, "STILE_"+variable+"="+saved(name, form.mark, form.lineEnd))
		}
		cfg, _, err := fromEnv(variables)
		check(t, err)
		secret, tls, err := cfg.current(bg)
		check(t, err)
		if secret != "sesame" || !tls.RootCAs.Equal(ca.Pool) || tls.Certificates[0].Leaf.Subject.CommonName != "client" {
			t.Errorf("%q: the secret is %q, and TLS has %+v", form, secret, tls)
		}
	}
}

func TestErrorsAskForUTF8(t *testing.T) {
	name := filepath.Join(t.TempDir(), "utf16")
	check(t, os.WriteFile(name, []byte("\xff\xfes\x00e\x00\r\x00\n\x00"), 0o600))
	_, secretErr := ReadSecretFile(name)
	_, caErr := ReadCAFile(name)
	_, pairErr := ReadKeyPair(name, name)
	for _, err := range []error{secretErr, caErr, pairErr} {
		if err == nil || !strings.Contains(err.Error(), "saved as UTF-8") {
			t.Errorf("a file in UTF-16 gives %v", err)
		}
	}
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

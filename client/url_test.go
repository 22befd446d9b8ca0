package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
)

// urlParts is what a vector expects.
type urlParts struct {
	Addresses   []string
	TLS         bool
	Secret      string
	AdminSecret string `json:"admin_secret"`
	CA          []string
}

type urlVectors struct {
	Certificates map[string]string
	URLs         []struct {
		Name, URL string
		Refused   bool
		urlParts
	}
	Settings []struct {
		Name, Option     string
		Variables, Files map[string]string
		Result           *urlParts
		Refused          []string
	}
}

func readURLVectors(t testing.TB) (v urlVectors) {
	raw, err := os.ReadFile("../protocol/testdata/vectors/urls.json")
	err = cmp.Or(err, json.Unmarshal(raw, &v))
	if err != nil || len(v.URLs) == 0 || len(v.Settings) == 0 {
		t.Fatal("no vectors: ", err)
	}
	return v
}

// compare checks what a connection would use.
func (v *urlVectors) compare(t *testing.T, want urlParts, addrs, secret string, cfg *tls.Config) {
	t.Helper()
	list, err := parseAddresses(addrs)
	check(t, err)
	var got []string
	for _, address := range list {
		got = append(got, address.Text)
	}
	if !slices.Equal(got, want.Addresses) || secret != want.Secret || (cfg != nil) != want.TLS {
		t.Fatalf("addresses %q, secret %q, TLS %v; want %+v", got, secret, cfg != nil, want)
	}
	var pool *x509.CertPool
	for _, name := range want.CA {
		der, err := hex.DecodeString(v.Certificates[name])
		check(t, err)
		ca, err := x509.ParseCertificate(der)
		check(t, err)
		pool = cmp.Or(pool, x509.NewCertPool())
		pool.AddCert(ca)
	}
	if cfg != nil && !cfg.RootCAs.Equal(pool) {
		t.Errorf("the CAs are not %q", want.CA)
	}
}

func wantNoSecret(t *testing.T, values ...any) {
	t.Helper()
	for _, value := range values {
		asJSON, _ := json.Marshal(value) // what it can't print shows nothing
		printed := fmt.Sprintf("%v %+[1]v %#[1]v %[1]s %s", value, asJSON)
		if strings.Contains(printed, "hunter2") {
			t.Errorf("the secret is in %s", printed)
		}
	}
}

func TestURLVectors(t *testing.T) {
	all := readURLVectors(t)
	for _, v := range all.URLs {
		t.Run(v.Name, func(t *testing.T) {
			if v.Refused {
				_, err := Dial(bg, v.URL)
				wantErr(t, err, ErrInvalid, DidNotHappen)
				wantNoSecret(t, err, errors.Unwrap(err))
				return
			}
			u, err := parseURL(v.URL)
			check(t, err)
			secret, admin := u.Secrets()
			all.compare(t, v.urlParts, strings.Join(u.Addrs, ","), secret, u.TLSConfig(nil))
			if admin != v.AdminSecret || !slices.Equal(u.Addrs, v.Addresses) {
				t.Errorf("the admin secret is %q, and the addresses are %q", admin, u.Addrs)
			}
			wantNoSecret(t, u, *u)
		})
	}
}

func TestURLSettings(t *testing.T) {
	all := readURLVectors(t)
	for _, v := range all.Settings {
		t.Run(v.Name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for name, text := range v.Files {
				check(t, os.WriteFile(name, []byte(text), 0o600))
			}
			for name, value := range v.Variables {
				t.Setenv(name, value)
			}
			addrs, secret, cfg, err := settingsWith(v.Option)
			if v.Result != nil {
				check(t, err)
				all.compare(t, *v.Result, addrs, secret, cfg)
				return
			}
			isUnnamed := func(name string) bool { return !strings.Contains(err.Error(), name) }
			if !errors.Is(err, ErrInvalid) || slices.ContainsFunc(v.Refused, isUnnamed) {
				t.Errorf("the error is %v; want one that names %q", err, v.Refused)
			}
			wantNoSecret(t, err)
		})
	}
}

// settingsWith returns what DialEnv uses without an option, and Dial with a URL. Only a tool can give addresses beside
// the environment, through FindURL.
func settingsWith(option string) (addrs, secret string, cfg *tls.Config, err error) {
	c := newConfig(nil)
	switch {
	case option == "":
		addrs, err = c.readEnv(os.LookupEnv)
		err = cmp.Or(checkMisspeltAddrs(os.Environ()), err)
	case IsURL(option):
		addrs, err = c.readAddrs(option)
	default:
		addrs = option
		c.url, err = FindURL(option)
	}
	if err != nil {
		return "", "", nil, err
	}
	secret, cfg, err = c.current(bg)
	if c.url != nil && !c.url.Has(addrs) {
		secret = ""
	}
	return addrs, secret, cfg, err
}

func TestURLInAnotherVariableIsNotShown(t *testing.T) {
	for _, name := range variables {
		if name == "STILE_URL" || name == "STILE_ADDRS" {
			continue
		}
		for _, text := range []string{"stiles://hunter2@lock1", "stiles://lock1:hunter2", `"stiles:/hunter2@lock1 "`} {
			set := []string{name + "=" + text}
			if name == "STILE_TLS_CERT" || name == "STILE_TLS_KEY" {
				set = append(set, "STILE_TLS_CERT=go.mod", "STILE_TLS_KEY=go.mod") // the first entry of a name counts
			}
			_, _, err := fromEnv(set)
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), name) {
				t.Errorf("%s: %v", set[0], err)
			}
			wantNoSecret(t, err)
		}
	}
}

func TestURLFileKeepsItsSchemeAndAddresses(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(text string) { check(t, os.WriteFile("url", []byte(text), 0o600)) }
	write("stiles://first@lock1")
	cfg, _, err := fromEnv([]string{"STILE_URL_FILE=url"})
	check(t, err)

	write("stiles://second@lock2")
	u, err := cfg.url.Reload()
	check(t, err)
	secret, _ := u.Secrets()
	if secret != "second" || !slices.Equal(u.Addrs, []string{"lock1:5625"}) {
		t.Errorf("the secret is %q, and the addresses are %q", secret, u.Addrs)
	}

	for _, text := range []string{"stile://hunter2@lock1", "hunter2", "stiles://hunter2@lock1" + strings.Repeat(" ", urlFileTop)} {
		write(text)
		_, _, err = cfg.current(bg)
		if err == nil || !strings.Contains(err.Error(), "STILE_URL_FILE") {
			t.Errorf("%.30s: %v", text, err)
		}
		wantNoSecret(t, err)
	}
}

func TestClientOfAURLShowsNoSecret(t *testing.T) {
	virtual(t, func(w *world) {
		var log strings.Builder
		c, err := Dial(bg, "stiles://hunter2:hunter2admin@n0", Dialer(w.net.DialContext), Logger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
		check(w.t, err)
		_, err = c.Acquire(bg, "k")
		wantErr(w.t, err, ErrNoConnection, DidNotHappen)
		check(w.t, c.Close())
		wantNoSecret(w.t, c, err, log.String())
	})
}

func FuzzURL(f *testing.F) {
	for _, v := range readURLVectors(f).URLs {
		f.Add(v.URL)
	}
	f.Fuzz(func(t *testing.T, text string) {
		u, err := parseURL(text)
		if err != nil {
			wantNoSecret(t, err)
			return
		}
		if !IsURL(text) || !u.Has(strings.Join(u.Addrs, ",")) {
			t.Errorf("%q has the addresses %q", text, u.Addrs)
		}
	})
}

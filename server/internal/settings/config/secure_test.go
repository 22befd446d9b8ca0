package config

import (
	"bytes"
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/protocol/testca"
)

func TestTLSSettings(t *testing.T) {
	clean(t)
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"127.0.0.1", "10.0.0.1"}, nil)
	files := []string{"--tls-cert", cert, "--tls-key", key}
	with := func(more ...string) []string { return append(append([]string(nil), files...), more...) }

	if c := parse(t, files...); c.TLS == nil || c.TLS.Mutual() || len(c.Warnings) > 0 {
		t.Errorf("%+v", c)
	}
	if c := parse(t, with("--tls-client-ca", ca.File)...); c.TLS == nil || !c.TLS.Mutual() {
		t.Errorf("%+v", c)
	}
	// Who must show a certificate is no stranger.
	peers := "--peers=10.0.0.1:5625,10.0.0.2:5625"
	for _, args := range [][]string{
		with("--tls-client-ca", ca.File, "--listen=:5625"),
		with("--tls-client-ca", ca.File, "--listen=:5625", "--advertise=10.0.0.1:5625", peers),
	} {
		if c := parse(t, append(args, stateDir)...); len(c.Warnings) > 0 {
			t.Errorf("%q: %q", args, c.Warnings)
		}
	}
	refused(t, with("--tls-ca", ca.File), "--tls-ca "+ca.File, "needs --peers", "remove --tls-ca")
	for _, tt := range []struct {
		args  []string
		parts []string
	}{
		{[]string{"--tls-cert", cert}, []string{"--tls-cert needs --tls-key"}},
		{[]string{"--tls-key", key}, []string{"--tls-key needs --tls-cert"}},
		{[]string{"--tls-client-ca", ca.File}, []string{"--tls-client-ca needs --tls-cert"}},
		{[]string{"--tls-ca", ca.File}, []string{"--tls-ca needs --tls-cert"}},
		{[]string{"--tls-cert=/nowhere", "--tls-key", key}, []string{"--tls-cert /nowhere"}},
		{with("--tls-client-ca=/nowhere"), []string{"--tls-client-ca", "/nowhere"}},
		{with("--listen=:5625"), []string{"--secret-file or --tls-client-ca", "--insecure"}},
		{with("--listen=:5625", "--advertise=10.0.0.1:5625", "--secret-file", file(t, "open-sesame"), peers), []string{"--cluster-secret-file or --tls-client-ca"}},
		{with("--tls-client-ca", ca.File, "--listen=127.0.0.2:5625", "--peers=127.0.0.1:5625,127.0.0.2:5625"), []string{"the peers dial this node as 127.0.0.2", cert}},
		{with("--handshake-timeout=999ms"), []string{"--handshake-timeout", "1s to 1m0s"}},
		{with("--handshake-timeout=61s"), []string{"--handshake-timeout"}},
		{with("--hello-timeout=59s"), []string{"--hello-timeout", "1m0s to"}},
		{with("--max-wrong-secrets=-1"), []string{"--max-wrong-secrets"}},
		{with("--max-connections-per-address=-1"), []string{"--max-connections-per-address"}},
	} {
		refused(t, tt.args, tt.parts...)
	}
}

// Of a node alone it is warned of a certificate for another host than clients
// dial, as far as that is known.
func TestCertificateOfALoneNode(t *testing.T) {
	clean(t)
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"lock1.example", "127.0.0.1"}, nil)
	for _, tt := range []struct {
		args []string
		host string // that it is warned of
	}{
		{nil, ""},
		{[]string{"--listen=127.0.0.2:0"}, "127.0.0.2"},
		{[]string{"--listen=localhost:0"}, "localhost"},
		{[]string{"--listen=127.0.0.2:0", "--advertise=lock1.example:5625"}, ""},
		{[]string{"--advertise=lock2.example:5625"}, "lock2.example"},
		{[]string{"--listen=:0", "--insecure"}, ""},
		{[]string{"--listen=[::]:0", "--insecure"}, ""},
		{[]string{"--listen=127.0.0.2:5625", "--peers=127.0.0.2:5625"}, "127.0.0.2"},
	} {
		c := parse(t, append([]string{"--tls-cert", cert, "--tls-key", key, "--tls-client-ca", ca.File, stateDir}, tt.args...)...)
		if tt.host == "" && len(c.Warnings) > 0 || tt.host != "" && (len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "is not for "+tt.host+",")) {
			t.Errorf("%q: %q", tt.args, c.Warnings)
		}
	}
}

func lines(set [][]byte) string { return string(bytes.Join(set, []byte(","))) }

func TestReload(t *testing.T) {
	clean(t)
	ca := testca.New(t, "ours")
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	secret, cluster := file(t, "one\n"), file(t, "two\n")
	c := parse(t, "--tls-cert", cert, "--tls-key", key, "--secret-file", secret, "--cluster-secret-file", cluster, "--peers=127.0.0.1:5625")
	write := func(name, content string, mode os.FileMode) {
		t.Helper()
		if err := os.WriteFile(name, []byte(content), mode); err != nil {
			t.Fatal(err)
		}
	}
	write(secret, "three\nfour\n", 0o600)
	write(cluster, "not one word\n", 0o600)
	before := c.TLS.Leaf().SerialNumber
	ca.Issue("node", []string{"127.0.0.1"}, nil)
	if err := makePublic(t, secret); err != nil {
		t.Fatal(err)
	}
	all := c.Reload()
	if len(all) != 3 {
		t.Fatalf("%+v", all)
	}
	if r := all[0]; r.Err != nil || r.Accepted != 2 || lines(c.Secrets.All()) != "three,four" || len(r.Warnings) != 1 {
		t.Errorf("the secret: %+v", r)
	}
	if r := all[1]; r.Err == nil || !strings.Contains(r.Err.Error(), cluster) || strings.Contains(r.Err.Error(), "word") || lines(c.ClusterSecret.All()) != "two" {
		t.Errorf("the cluster's: %+v", r)
	}
	if r := all[2]; r.Err != nil || c.TLS.Leaf().SerialNumber.Cmp(before) == 0 {
		t.Errorf("the certificate: %+v", r)
	}
	write(cert, "", 0o600)
	before = c.TLS.Leaf().SerialNumber
	if r := c.Reload()[2]; r.Err == nil || c.TLS.Leaf().SerialNumber.Cmp(before) != 0 {
		t.Errorf("a broken certificate: %+v", r)
	}
	c = parse(t, "--secret-file", secret, "--admin-secret-file", file(t, "four\n"))
	if all := c.Reload(); len(all) != 2 || lines(c.Secrets.All()) != "three,four" || lines(c.AdminSecrets.All()) != "four" {
		t.Errorf("the admin's: %+v", all)
	}
	if all := parse(t).Reload(); len(all) > 0 {
		t.Errorf("nothing to read: %+v", all)
	}
}

// Changed files are taken by themselves, however they are replaced, and a bad one
// is reported once and changes nothing.
func TestReloadChanged(t *testing.T) {
	clean(t)
	synctest.Test(t, func(t *testing.T) {
		ca := testca.New(t, "ours")
		cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
		newCert, newKey := ca.Issue("new", []string{"127.0.0.1"}, nil)
		early, earlyKey := ca.Issue("early", []string{"127.0.0.1"}, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) })
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		content := func(name string) []byte {
			t.Helper()
			b, err := os.ReadFile(name)
			must(err)
			return b
		}
		// As Kubernetes has it: names lead through a link that moves to another directory.
		volume := t.TempDir()
		version := func(name, secret string) {
			t.Helper()
			must(os.Mkdir(filepath.Join(volume, name), 0o700))
			must(os.WriteFile(filepath.Join(volume, name, "secret"), []byte(secret), 0o600))
			must(os.Symlink(name, filepath.Join(volume, "next")))
			must(os.Rename(filepath.Join(volume, "next"), filepath.Join(volume, "data")))
		}
		version("1", "one\n")
		must(os.Symlink("data/secret", filepath.Join(volume, "secret")))

		c := parse(t, "--tls-cert", cert, "--tls-key", key, "--secret-file", filepath.Join(volume, "secret"))
		// what is taken, at each look: the serial of the certificate, secrets, errors
		look := func(want ...string) {
			t.Helper()
			var got []string
			for _, r := range c.ReloadChanged() {
				switch {
				case r.Err != nil:
					got = append(got, "error")
				case strings.HasPrefix(r.What, "--tls-cert"):
					got = append(got, c.TLS.Leaf().Subject.CommonName)
				default:
					got = append(got, lines(c.Secrets.All()))
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("taken: %q, want %q", got, want)
			}
		}
		look()
		look()

		version("2", "two\n")
		look() // it may still change
		look("two")
		look()

		// The certificate is renamed into its place, and its key comes later.
		rename := func(from, to string) {
			t.Helper()
			must(os.WriteFile(to+".tmp", content(from), 0o600))
			must(os.Rename(to+".tmp", to))
		}
		rename(newCert, cert)
		look()
		rename(newKey, key)
		look()
		look("new")
		look()

		version("3", "not one word\n")
		look()
		look("error")
		look()
		must(os.Remove(filepath.Join(volume, "secret")))
		look()
		look("error") // another one
		look()
		must(os.Symlink("data/secret", filepath.Join(volume, "secret")))
		version("4", "four\n")
		look()
		look("four")

		// Not valid yet: taken when it is, though nobody touches it.
		rename(early, cert)
		rename(earlyKey, key)
		look()
		look("error")
		look()
		time.Sleep(2 * time.Hour)
		look("early")
		look()
	})
}

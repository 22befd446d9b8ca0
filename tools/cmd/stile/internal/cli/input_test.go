//go:build unix

package cli

import (
	"crypto/x509"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/protocol/testca"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/adminapi"
)

func written(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestSecretVectors(t *testing.T) {
	for _, v := range vectors[[]struct {
		File, Hex, Error string
		Secrets          []string
	}](t, "secrets.json") {
		raw, err := hex.DecodeString(v.Hex)
		if err != nil {
			t.Fatal(err)
		}
		got, err := new(app).secret("--secret-file", written(t, v.File+string(raw)))
		if v.Error == "" && got != v.Secrets[0] || v.Error != "" && (err == nil || !strings.Contains(err.Error(), v.Error)) {
			t.Errorf("%+v: %q, %v", v, got, err)
		}
	}
}

func TestPEMAsEditorsSaveIt(t *testing.T) {
	read := func(name string) string {
		raw, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
	const mark = "\ufeff"
	ca := testca.New(t, "one")
	one, two := read(ca.File), read(testca.New(t, "two").File)
	both := x509.NewCertPool()
	both.AppendCertsFromPEM([]byte(one + two))
	cert, key := ca.Issue("client", nil, nil)
	for _, bundle := range []string{mark + one + two, strings.ReplaceAll(one+two, "\n", "\r\n")} {
		var said strings.Builder
		a := &app{Streams: Streams{Err: &said}}
		a.TLSCA, a.TLSCert, a.TLSKey = written(t, bundle), written(t, mark+read(cert)), written(t, mark+read(key))
		cfg, err := a.tls()
		if err != nil || !cfg.RootCAs.Equal(both) || said.Len() > 0 {
			t.Errorf("%q: %v, %s", bundle, err, &said)
		}
	}
}

func TestNumbersAreDecimal(t *testing.T) {
	var c CLI
	parser, err := New(&c)
	if err == nil {
		_, err = parser.Parse([]string{"lock", "k", "--share=010", "-E", "075", "true"})
	}
	if err != nil || *c.Lock.Share != 10 || c.Lock.ConflictExitCode != 75 {
		t.Errorf("%+v, %v", c.Lock, err)
	}
}

// The missing secret ends each command after its command line was checked.
func TestDoubtfulCommandLines(t *testing.T) {
	t.Setenv("STILE_SECRET_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("STILE_ADMIN", "127.0.0.1:1")
	const split = `warning: the key is "db" and the command is "true"`
	for line, want := range map[string]string{
		"lock db true -- job":                  split,
		"lock db true --wait 1s -- job":        split,
		"lead db true -- job":                  split,
		"once --every=day db true -- job":      split,
		"lock db no-such-command -- job":       "a key has no spaces",
		"lock db -- true -- file":              "",
		"lock db true file":                    "",
		"lock café -- true":                    "",
		"lock caf\xe9 -- true":                 `the key "caf\xe9" is not UTF-8`,
		"acquire \ufeffdb":                     `the key "\ufeffdb"`,
		"acquire db --addrs=127.0.0.1:2":       "--addrs is given 2 times",
		"status":                               "STILE_ADMIN is a variable of stiled",
		"status --admin=127.0.0.1:1":           "",
		"acquire db --secret-file=/dev/zero":   "more than 64 KiB",
		"keys --admin=127.0.0.1:1 --limit=1e3": "digits only",
	} {
		status, said := stile(t, strings.Fields(line)...)
		if status < ExitFailure || !strings.Contains(said, want) || want == "" && strings.Contains(said, "warning") {
			t.Errorf("%s: %d, %s", line, status, said)
		}
	}
}

func TestHandoffTakesAnID(t *testing.T) {
	nodes := []adminapi.Answer[adminapi.Status]{{Addr: "a:2", Got: &adminapi.Status{Addr: "a:1"}}}
	target := func(args ...string) (*uint8, error) {
		var c CLI
		_, _, err := parseAnySpelling(&c, append([]string{"handoff"}, args...))
		must(t, err)
		return c.Handoff.target(nodes)
	}
	if id, err := target(); err != nil || id != nil {
		t.Errorf("without one: %v, %v", id, err)
	}
	if id, err := target("2"); err != nil || *id != 2 {
		t.Errorf("%v, %v", id, err)
	}
	for _, wrong := range []string{"127.0.0.1:5625", "256", ""} {
		if _, err := target(wrong); err == nil || !strings.Contains(err.Error(), "a:1 (id 0)") {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}

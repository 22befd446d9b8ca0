package certs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stile-lock/stile/protocol/testca"
)

func TestPEMAsEditorsSaveIt(t *testing.T) {
	read := func(name string) string {
		raw, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
	write := func(text string) string {
		name := filepath.Join(t.TempDir(), "file.pem")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	const mark = "\ufeff"
	ca := testca.New(t, "one")
	one, two := read(ca.File), read(testca.New(t, "two").File)
	for _, tt := range []struct{ name, text, wrong string }{
		{"marks", mark + one + mark + two, ""},
		{"CRLF", strings.ReplaceAll(one+two, "\n", "\r\n"), ""},
		{"CR", strings.ReplaceAll(one+two, "\n", "\r"), ""},
		{"joined", strings.TrimSpace(one) + mark + two, ""},
		{"comments", "# one\n" + one + "subject=two\n" + two, ""},
		{"cut off", one[:100] + "\n" + two, "block 1 is malformed"},
		{"indented", one + "  " + two + one, "block 2 is malformed"},
		{"UTF-16", "\xff\xfe-\x00", "is UTF-16"},
	} {
		_, all, err := readPool("--tls-ca", write(tt.text))
		if tt.wrong == "" && len(all) != 2 || tt.wrong != "" && (err == nil || !strings.Contains(err.Error(), tt.wrong)) {
			t.Errorf("%s: %d authorities, %v", tt.name, len(all), err)
		}
	}
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	if c := open(t, Files{Cert: write(mark + read(cert) + one), Key: write(mark + read(key))}); c.Leaf().Subject.CommonName != "node" {
		t.Errorf("the certificate is that of %s", c.Leaf().Subject)
	}
}

package certs

import (
	"cmp"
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
		{"mark", mark + one + two, ""},
		{"CRLF", mark + strings.ReplaceAll(one+two, "\n", "\r\n"), ""},
		{"comments", "# one\n" + one + "subject=two\n" + two, ""},
		{"commented out", one + two + "# " + strings.ReplaceAll(one, "\n", "\n# "), ""},
		{"CR", strings.ReplaceAll(one+two, "\n", "\r"), "LF or CRLF line ends"},
		{"joined with marks", mark + one + mark + two, "1 of its 2 PEM blocks"},
		{"joined without a line end", two + strings.TrimSpace(one) + two, "2 of its 3 PEM blocks"},
		{"only joined blocks", strings.TrimSpace(one) + two, "each -----BEGIN at the start of a line"},
		{"cut off", one[:100] + "\n" + two, "1 of its 2 PEM blocks"},
		{"half written", one + two[:100], "1 of its 2 PEM blocks"},
		{"indented", one + "  " + two + one, "1 of its 3 PEM blocks"},
		{"UTF-16", "\xff\xfe-\x00", "saved as UTF-8"},
	} {
		_, all, err := readPool("--tls-ca", write(tt.text))
		if tt.wrong == "" && len(all) != 2 || tt.wrong != "" && (err == nil || !strings.Contains(err.Error(), tt.wrong)) {
			t.Errorf("%s: %d authorities, %v", tt.name, len(all), err)
		}
	}
	cert, key := ca.Issue("node", []string{"127.0.0.1"}, nil)
	windows := func(text string) string { return write(mark + strings.ReplaceAll(text, "\n", "\r\n")) }
	files := Files{Cert: windows(read(cert) + one), Key: windows(read(key))}
	c := open(t, files)
	if c.Leaf().Subject.CommonName != "node" {
		t.Errorf("the certificate is that of %s", c.Leaf().Subject)
	}

	// Without the end of its chain, clients would refuse the certificate.
	next, nextKey := ca.Issue("next", []string{"127.0.0.1"}, nil)
	err := cmp.Or(os.WriteFile(files.Cert, []byte(read(next)+one[:100]), 0o600), os.Rename(nextKey, files.Key))
	if err != nil {
		t.Fatal(err)
	}
	err = c.Reload()
	if err == nil || !strings.Contains(err.Error(), files.Cert+": 1 of its 2 PEM blocks") || c.Leaf().Subject.CommonName != "node" {
		t.Errorf("a half-written chain gives the certificate of %s, and the error %v", c.Leaf().Subject, err)
	}
}

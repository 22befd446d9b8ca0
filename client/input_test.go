package client

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func vectors[T any](t *testing.T, path string) (list []T) {
	raw, err := os.ReadFile(path)
	check(t, err)
	check(t, json.Unmarshal(raw, &list))
	if len(list) == 0 {
		t.Fatal("no vectors in", path)
	}
	return list
}

func TestKeyOf(t *testing.T) {
	for _, v := range vectors[struct{ Text, Key string }](t, "../protocol/testdata/vectors/keys.json") {
		if got := KeyOf(v.Text); got != v.Key || !protocol.ValidKey([]byte(got)) {
			t.Errorf("KeyOf(%q) = %q; want %q", v.Text, got, v.Key)
		}
	}
}

func TestDefaultName(t *testing.T) {
	long := strings.Repeat("é", 40)
	for _, test := range []struct{ program, host, want string }{
		{"my app", "web-1", "my_app@web-1:17"},
		{"", "", "unknown@unknown:17"},
		{"app", long, "app@" + long[:56] + ":17"},
		{long, "web-1", long[:58] + "@we:17"},
	} {
		if got := nameOf(test.program, test.host, 17); got != test.want || !protocol.ValidName([]byte(got)) {
			t.Errorf("got %q; want %q", got, test.want)
		}
	}
}

func TestReadSecretFile(t *testing.T) {
	type vector struct {
		File, Hex, Error string
		Secrets          []string
	}
	name := filepath.Join(t.TempDir(), "secret")
	tooLong := vector{File: "sesame" + strings.Repeat("\n", secretFileTop), Error: "more than 64 KiB"}
	for _, v := range append(vectors[vector](t, "../server/internal/settings/config/testdata/secrets.json"), tooLong) {
		raw, err := hex.DecodeString(v.Hex)
		check(t, err)
		check(t, os.WriteFile(name, append(raw, v.File...), 0o600))
		got, err := ReadSecretFile(name)
		if v.Error == "" && (err != nil || got != v.Secrets[0]) {
			t.Errorf("%q: got %q, %v", v.File, got, err)
		}
		if v.Error != "" && (err == nil || !strings.Contains(err.Error(), v.Error) || !strings.HasPrefix(err.Error(), name) || strings.Contains(err.Error(), "sesame")) {
			t.Errorf("%.30q: got %v; want %q", v.File, err, v.Error)
		}
	}
}

func TestSecretFileIsReadForEachConnection(t *testing.T) {
	name := filepath.Join(t.TempDir(), "secret")
	if _, err := Dial(bg, "n0:5625", SecretFile(name)); !errors.Is(err, ErrInvalid) || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the file: %v", err)
	}
	virtual(t, func(w *world) {
		check(t, os.WriteFile(name, []byte("old\n"), 0o600))
		s := w.server("n0:5625", obliging)
		w.client("n0:5625,n1:5625", SecretFile(name), Plaintext(), Name("me"))
		check(t, os.WriteFile(name, []byte("new\nold\n"), 0o600))
		s.cut()
		time.Sleep(4 * time.Second)
		if got := strings.Join(texts(s.seen("H")), ", "); got != "H 1 me old, H 1 me new" {
			t.Error(got)
		}
	})
}

func FuzzSecrets(f *testing.F) {
	for _, seed := range []string{"", "one\r\n\n two \n", "\xef\xbb\xbfone", "a\nb\nc"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		secret, err := parseSecrets(raw)
		if (err == nil) != protocol.ValidSecret([]byte(secret)) || !bytes.Contains(raw, []byte(secret)) {
			t.Errorf("%q, %v", secret, err)
		}
	})
}

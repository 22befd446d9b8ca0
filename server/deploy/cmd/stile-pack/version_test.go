package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestVersionsOfRegistries(t *testing.T) {
	for text, want := range map[string]version{
		"v1.2.3":                      {"1.2.3", "1.2.3"},
		"v1.10.0-alpha.0":             {"1.10.0-alpha.0", "1.10.0a0"},
		"v1.10.0-beta.2":              {"1.10.0-beta.2", "1.10.0b2"},
		"1.10.0-rc.11":                {"1.10.0-rc.11", "1.10.0rc11"},
		"0.0.1-snapshot.012345678901": {"0.0.1-snapshot.g012345678901", "0.0.1.dev0+g012345678901"},

		"0.0.1-source.1798715042.7.g012345678901": {"0.0.1-snapshot.g012345678901", "0.0.1.dev0+g012345678901"},
	} {
		if got, err := parseVersion(text); got != want || err != nil {
			t.Errorf("%s is %v (%v), want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "v1.2", "v01.2.3", "v1.2.3-rc1", "v1.2.3-rc.01", "v1.2.3-beta", "v1.2.3-pre.1", "v1.2.3+x", "v1.2.3\n"} {
		if got, err := parseVersion(text); err == nil {
			t.Errorf("%q is %v, want an error", text, got)
		}
	}
}

func FuzzVersion(f *testing.F) {
	f.Add("v1.2.3-rc.1")
	f.Add("1.2.3-snapshot.0abcdef")
	normalPEP440 := regexp.MustCompile(`^\d+\.\d+\.\d+((a|b|rc)\d+|\.dev0\+[a-z0-9]+)?$`)
	f.Fuzz(func(t *testing.T, text string) {
		v, err := parseVersion(text)
		if err != nil {
			return
		}
		if again, err := parseVersion(v.semver); again != v || err != nil || !normalPEP440.MatchString(v.pep440) {
			t.Errorf("%q is %v, and then %v (%v)", text, v, again, err)
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path string, text []byte) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, text, 0o644))
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

const checkout = "../../../.."

// copySources copies the files of the checkout that have the version.
func copySources(t *testing.T) (root string, names []string) {
	root = t.TempDir()
	must(t, visit(checkout, func(_ place, path string, text []byte, _ *regexp.Regexp) error {
		name, err := filepath.Rel(checkout, path)
		write(t, filepath.Join(root, name), text)
		names = append(names, name)
		return err
	}))
	return root, names
}

func TestSetVersion(t *testing.T) {
	before, err := readVersion(checkout)
	must(t, err)
	root, names := copySources(t)
	must(t, run(root, []string{"set-version", "v7.8.9-rc.1"}))
	for name, want := range map[string]string{
		"client/python/pyproject.toml": "\nversion = \"7.8.9rc1\"\n",
		"client/rust/Cargo.toml":       "\nversion = \"7.8.9-rc.1\"\n",
		"client/java/README.md":        "<version>7.8.9-rc.1</version>",
	} {
		if !strings.Contains(read(t, root, name), want) {
			t.Errorf("%s lacks %q", name, want)
		}
	}
	must(t, writeVersion(root, before))
	for _, name := range names {
		if read(t, root, name) != read(t, checkout, name) {
			t.Errorf("%s differs after two changes of the version", name)
		}
	}
}

func TestVersionsMustAgree(t *testing.T) {
	for text, want := range map[string]string{
		"name = \"stile-lock\"\nversion = \"0.0.7\"": "Cargo.toml has the version 0.0.7, but",
		"name = \"stile-lock\"":                      "Cargo.toml has no version",
	} {
		root, _ := copySources(t)
		write(t, filepath.Join(root, "client/rust/Cargo.toml"), []byte(text))
		if _, err := readVersion(root); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

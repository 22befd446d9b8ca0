package accounts

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// load puts a file in force in which the name of a secret file is its lines, joined by +. The file
// "missing" is unusable, and the secret "root" is the node's.
func load(t rapid.TB, r *Registry, text string) *File {
	t.Helper()
	f, err := Parse([]byte(text), Sources{
		Earlier: r, Certificates: true,
		Secrets: func(path string) (lines [][]byte, err error) {
			if path == "missing" {
				return nil, errors.New("no such file")
			}
			for line := range strings.SplitSeq(path, "+") {
				lines = append(lines, []byte(line))
			}
			return lines, nil
		},
		Taken: func(secret []byte) string { return map[string]string{"root": "--secret-file"}[string(secret)] },
	})
	if err != nil {
		t.Fatalf("%v", err)
	}
	r.Replace(f)
	return f
}

// withSecrets returns a file whose accounts a, b, c … have these secret files.
func withSecrets(files ...string) string {
	var text strings.Builder
	for i, file := range files {
		fmt.Fprintf(&text, "%c: {secret-file: %s, keys: k/}\n", 'a'+i, file)
	}
	return text.String()
}

func ownerOf(r *Registry, secret string) string {
	a := r.BySecret([]byte(secret))
	if a == nil {
		return "-"
	}
	return a.Name
}

func TestWhoGetsASecret(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after string // the secret files
		owners        string // of the secrets x, y, z and root
		problems      string // the accounts that have one
	}{
		"equal at the start":          {"", "x x z", "--c-", "ab"},
		"equal at the same time":      {"x y", "z z", "ab--", "ab"},
		"copied":                      {"x y", "x x", "ab--", "b"},
		"copied by an earlier entry":  {"x y", "y y", "ab--", "a"},
		"copied by a new account":     {"x", "x x", "a---", "b"},
		"copied into the second line": {"x y", "x z+x", "a-b-", "b"},
		"copied from a broken file":   {"x y", "missing x", "ab--", "ab"},
		"copied in a chain":           {"x y z", "y z z", "abc-", "ab"},
		"moved":                       {"x y", "z x", "b-a-", ""},
		"swapped":                     {"x y", "y x", "ba--", ""},
		"twice in one file":           {"", "x+x", "a---", ""},
		"the node's at the start":     {"", "root y", "-b--", "a"},
		"the node's at a reload":      {"x y", "root y", "ab--", "a"},
	} {
		r := NewRegistry()
		if tt.before != "" {
			load(t, r, withSecrets(strings.Fields(tt.before)...))
		}
		for range 2 {
			f := load(t, r, withSecrets(strings.Fields(tt.after)...))
			owners := ownerOf(r, "x") + ownerOf(r, "y") + ownerOf(r, "z") + ownerOf(r, "root")
			problems := strings.Join(slices.Sorted(maps.Keys(f.problems)), "")
			if owners != tt.owners || problems != tt.problems {
				t.Errorf("%s: the owners are %s, want %s; problems: %s", name, owners, tt.owners, r.Problem())
			}
		}
	}
}

// Whatever the other teams write, an account that leaves its file alone keeps its secret.
func TestNobodyTakesASecretAway(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := NewRegistry()
		load(t, r, withSecrets("x", "calm", "y"))
		file := rapid.StringMatching(`missing|(calm|root|x|y|z)(\+(calm|root|x|y|z))?`)
		for range 4 {
			f := load(t, r, withSecrets(file.Draw(t, "a"), "calm", file.Draw(t, "c")))
			if ownerOf(r, "calm") != "b" || f.ProblemOf("b") != "" || ownerOf(r, "root") != "-" {
				t.Fatalf("calm is of %s, root of %s: %s", ownerOf(r, "calm"), ownerOf(r, "root"), r.Problem())
			}
			if len(f.secretsOf["a"]) == 0 || len(f.secretsOf["c"]) == 0 || len(f.secrets) != len(f.secretsOf["a"])+1+len(f.secretsOf["c"]) {
				t.Fatalf("%d secrets: %x", len(f.secrets), f.secretsOf)
			}
		}
	})
}

func TestCertificateNamedTwice(t *testing.T) {
	const a, b, c = "a: {certificate: x, keys: a/}\n", "b: {certificate: x, keys: b/}\n", "c: {certificate: y, keys: c/}\n"
	ofY := &x509.Certificate{Subject: pkix.Name{CommonName: "y"}}
	ofBoth := &x509.Certificate{DNSNames: []string{"x"}, Subject: ofY.Subject}
	r := NewRegistry()
	f := load(t, r, a+b+c)
	if r.ByCertificate(ofBoth) != nil || r.ByCertificate(ofY) != r.Named("c") || len(f.problems) != 2 {
		t.Errorf("at the start: %v, %s", f.certificates, r.Problem())
	}
	load(t, r, b+c)
	f = load(t, r, a+b+c)
	if r.ByCertificate(ofBoth) != r.Named("b") || len(f.problems) != 1 || !strings.Contains(f.ProblemOf("a"), "account b") {
		t.Errorf("at a reload: %v, %s", f.certificates, r.Problem())
	}
}

// Nodes report different accounts if their digests differ, also during an upgrade.
func TestDigestIsThatOfEarlierReleases(t *testing.T) {
	r := NewRegistry()
	load(t, r, "a: {secret-file: x+y, keys: [a/, b/], max-held: 5, max-lease: 1h}\nb: {certificate: c, watch: w/}")
	const want = "7691cb2f5449ccb241a4b6bda1a23416dabbeeaa666af3cb6ac49f8d76a53d19"
	if got := fmt.Sprintf("%x", r.Digest()); got != want {
		t.Errorf("the digest is %s", got)
	}
}

func TestOverlaps(t *testing.T) {
	f := load(t, NewRegistry(), `
a: {secret-file: a, keys: [x/, y/], watch: z/}
b: {secret-file: b, keys: [x/1, x/2, y/, z/]}
c: {secret-file: c, keys: [x/3, xx/]}`)
	got := f.Overlaps(10)
	if len(got) != 2 || !strings.Contains(got[0], `"x/1" of the account b overlap with "x/" of the account a`) || !strings.Contains(got[1], `"x/3" of the account c`) {
		t.Errorf("%q", got)
	}
	if got := f.Overlaps(1); len(got) != 2 || !strings.Contains(got[1], "further") {
		t.Errorf("at the limit: %q", got)
	}
}

package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const billing = "billing:\n  secret-file: billing\n  keys: [billing/, reports/]\n"

// accountsDir returns a directory with secret files, and a function that writes a file there.
func accountsDir(t *testing.T) (write func(name, content string) (path string)) {
	dir := t.TempDir()
	write = func(name, content string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, name := range []string{"billing", "search", "root"} {
		write(name, name+"-secret\n")
	}
	return write
}

func TestWrongAccounts(t *testing.T) {
	clean(t)
	write := accountsDir(t)
	for content, want := range map[string][]string{
		"":                     {"is empty"},
		"billing:\n\tkeys: a/": {"line 2", "look for a tab"},
		"# a\u00a0b\nbilling:\n\u00a0\u00a0keys: a/": {"line 2", "settings of billing, indented"},
		"```yaml\n" + billing:                        {"not a YAML file", "a line of ```"},
		"- billing":                                  {"line 1", "name of an account"},
		"billing: yes":                               {"line 1", "settings of billing"},
		"my team:\n  keys: a/":                       {"line 1", "no name"},
		billing + billing:                            {"line 4", "in line 1 already"},
		billing + "---\na:":                          {"more than one YAML document"},
		billing + "search:\n  keys: s/\n":            {"line 4", "secret-file or certificate"},
		billing + "search:\n  secret-file: search\n": {"line 4", "keys or watch"},
		billing + "  max-hald: 5\n":                  {"line 4", "max-hald", "max-held"},
		billing + "  keys: [more/]\n":                {"line 4", "already"},
		billing + "  watch: ['']\n":                  {"line 4", "empty"},
		billing + "  watch: ''\n":                    {"line 4", "empty"},
		billing + "  watch: [a/*]\n":                 {"line 4", "leave out the *"},
		billing + "  watch: a/, b/\n":                {"line 4", "brackets"},
		billing + "  watch: !a/\n":                   {"line 4", "prefix"},
		billing + "  max-held: 0\n":                  {"line 4", "no limit"},
		billing + "  max-held: 1e6\n":                {"line 4", "whole number"},
		billing + "  max-held: [1]\n":                {"line 4", "single value"},
		billing + "  max-lease: 3600\n":              {"line 4", "like 1h"},
		billing + "  certificate: billing\n":         {"line 4", "--tls-client-ca"},
	} {
		path := write("accounts.yaml", content)
		refused(t, []string{"--accounts-file", path, "--secret-file", filepath.Join(filepath.Dir(path), "root")}, append(want, path)...)
	}
	refused(t, []string{"--audit-prefixes", "a/"}, "needs --audit-log")
	refused(t, []string{"--audit-log", "log", "--audit-prefixes", "a/, b/"}, `" b/"`)
}

func TestAccountsAreReloaded(t *testing.T) {
	clean(t)
	write := accountsDir(t)
	path := write("accounts.yaml", "\ufeff# ours\r\n\r\nbilling:\r\n  secret-file: billing\r\n  keys:\r\n  - billing/\r\n  max-lease: 1h\r\n")
	c := parse(t, "--accounts-file", path, "--listen", "0.0.0.0:1", "--plaintext", stateDir)
	a, digest := c.Accounts.BySecret([]byte("billing-secret")), string(c.Accounts.Digest())
	if a == nil || a.Rules().MaxLease != time.Hour || !a.Rules().Allows([]byte("billing/1"), false) {
		t.Fatalf("the account is %+v", a)
	}
	reload := func() []Reloaded { return append(c.ReloadChanged(), c.ReloadChanged()...) }
	if r := reload(); len(r) > 0 {
		t.Errorf("nothing has changed, and %+v was reloaded", r)
	}
	write("billing", "new\nbilling-secret\n")
	if r := reload(); len(r) != 1 || r[0].Err != nil || c.Accounts.BySecret([]byte("new")) != a || string(c.Accounts.Digest()) == digest {
		t.Errorf("after a second secret: %+v", r)
	}
	write("accounts.yaml", billing+"  typo: 1\n")
	if r := reload(); len(r) != 1 || r[0].Err == nil || a.Rules().Allows([]byte("reports/1"), false) || c.Accounts.BySecret([]byte("new")) != a {
		t.Errorf("after a wrong file: %+v", r)
	}
	write("accounts.yaml", "{}")
	if reload(); a.Rules() != nil || c.Accounts.BySecret([]byte("new")) != nil {
		t.Error("the account was not removed")
	}
}

func TestAuditPrefixes(t *testing.T) {
	clean(t)
	for _, args := range [][]string{{"--audit-prefixes", "a/,b/"}, {"--config", file(t, "audit-prefixes: [a/, b/]")}} {
		if got := parse(t, append(args, "--audit-log", "log")...).AuditPrefixes; len(got) != 2 || got[1] != "b/" {
			t.Errorf("%q: %q", args, got)
		}
	}
}

func TestMistypedPrefixes(t *testing.T) {
	clean(t)
	write := accountsDir(t)
	for prefix, want := range map[string]string{
		"a/*": "not a pattern", "a/*/b": "not a pattern", "a/;b/": "write several as", "“a/”": "quotation marks", "a/'": "quotation marks",
		"a/\u200b": `"a/\u200b" is no prefix`,
	} {
		refused(t, []string{"--accounts-file", write("accounts.yaml", billing+"  watch: ["+prefix+"]\n")}, "line 4", want)
		refused(t, []string{"--audit-log", "log", "--audit-prefixes", prefix}, "--audit-prefixes", want)
	}
	refused(t, []string{"--accounts-file", write("accounts.yaml", billing+"  watch: a/,b/\n")}, "line 4", "[billing/, reports/]")
	refused(t, []string{"--audit-log", "log", "--audit-prefixes", "[a/,b/]"}, "as billing/,reports/")
	refused(t, []string{"--audit-log", "log", "--config", file(t, "audit-prefixes:\n- a/\n- orders:\n")}, "line 3", "in quotes")
	parse(t, "--audit-log", "log", "--config", file(t, "audit-prefixes:\n- a/\n- 'orders:'\n"))
	parse(t, "--accounts-file", write("accounts.yaml", billing+"  watch: [bücher/,o'neil/, 'a:b', '[::1]']\n"))
}

func TestUnusableSecretFileAffectsOnlyItsAccount(t *testing.T) {
	clean(t)
	write := accountsDir(t)
	const search, late = "search: {secret-file: search, keys: s/}\n", "late: {secret-file: nowhere, keys: l/}\n"
	c := parse(t, "--accounts-file", write("accounts.yaml", billing+search+late))
	owner := func(secret string) string {
		if a := c.Accounts.BySecret([]byte(secret)); a != nil {
			return a.Name
		}
		return ""
	}
	reload := func() {
		t.Helper()
		if r := append(c.ReloadChanged(), c.ReloadChanged()...); len(r) != 1 || r[0].Err != nil || strings.Join(r[0].Warnings, "") != c.Accounts.Problem() {
			t.Fatalf("%+v", r)
		}
	}
	if w := strings.Join(c.Warnings, "\n"); owner("search-secret") != "search" || !strings.Contains(w, "late has no secret") || !strings.Contains(w, "nowhere") {
		t.Errorf("at the start: %s", w)
	}
	write("nowhere", "late-secret")
	if reload(); owner("late-secret") != "late" || c.Accounts.Problem() != "" {
		t.Errorf("after the repair: %s", c.Accounts.Problem())
	}
	write("accounts.yaml", billing+late)
	for _, content := range []string{"", "two words"} {
		path := write("billing", content)
		reload()
		if p := c.Accounts.Problem(); owner("billing-secret") != "billing" || owner("search-secret") != "" || !strings.Contains(p, "billing keeps") || !strings.Contains(p, path) {
			t.Errorf("with %q: %s", content, p)
		}
	}
	write("nowhere", "billing-secret")
	if reload(); owner("billing-secret") != "billing" || owner("late-secret") != "late" || !strings.Contains(c.Accounts.Problem(), "late keeps") {
		t.Errorf("after the secret was copied: %s", c.Accounts.Problem())
	}
}

//go:build unix

package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
)

const search = "search: {secret-file: search, keys: s/}\n"

func ownerOf(c *Config, secret string) string {
	a := c.Accounts.BySecret([]byte(secret))
	if a == nil {
		return ""
	}
	return a.Name
}

func twoChecks(c *Config) []Reloaded { return append(c.ReloadChanged(), c.ReloadChanged()...) }

// replace puts something else in the place of a file.
func replace(t *testing.T, path string, create func(path string) error) {
	t.Helper()
	_ = os.Remove(path)
	err := create(path)
	if err != nil {
		t.Fatal(err)
	}
}

func mkfifo(path string) error { return syscall.Mkfifo(path, 0o600) }

func TestOneTeamsFileAffectsNobodyElse(t *testing.T) {
	clean(t)
	content := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	link := func(to string) func(string) error {
		return func(path string) error { return os.Symlink(to, path) }
	}
	for problem, create := range map[string]func(path string) error{
		"no such file":            func(string) error { return nil },
		"is a directory":          func(path string) error { return os.Mkdir(path, 0o700) },
		"did not deliver":         mkfifo,
		"more than 64 KiB":        link("/dev/zero"),
		"is a link to":            link("billing"),
		"secret of --secret-file": content("root-secret"),
		"secret of --admin":       content("admin-secret"),
	} {
		synctest.Test(t, func(t *testing.T) {
			write := accountsDir(t)
			write("gone", "gone-secret")
			list := write("accounts.yaml", billing+search+"gone: {secret-file: gone, keys: g/}")
			args := []string{"--accounts-file", list, "--secret-file", write("root", "root-secret"), "--admin-secret-file", write("admin", "admin-secret")}
			running := parse(t, args...)
			replace(t, filepath.Join(filepath.Dir(list), "search"), create)
			write("accounts.yaml", billing+search)
			write("billing", "new\nbilling-secret")
			twoChecks(running)
			for when, c := range map[string]*Config{"keeps its earlier secrets": running, "has no secret": parse(t, args...)} {
				p := c.Accounts.Problem()
				if !strings.HasPrefix(p, "the account search "+when) || !strings.Contains(p, problem) || strings.Contains(p, "the account billing") {
					t.Errorf("%s: the problem is %q", problem, p)
				}
				if ownerOf(c, "new") != "billing" || ownerOf(c, "gone-secret")+ownerOf(c, "root-secret")+ownerOf(c, "admin-secret") != "" {
					t.Errorf("%s: others are affected where search %s", problem, when)
				}
			}
			write("repaired", "repaired")
			replace(t, filepath.Join(filepath.Dir(list), "search"), link("repaired"))
			twoChecks(running)
			if ownerOf(running, "repaired") != "search" || running.Accounts.Problem() != "" {
				t.Errorf("%s: after the repair: %s", problem, running.Accounts.Problem())
			}
		})
	}
}

func TestALinkToALinkedFileAffectsNobodyElse(t *testing.T) {
	clean(t)
	for name, target := range map[string]string{"to the link": "../b/secret", "to its file": "../b/v1/secret", "through its directory": "../b/data/secret"} {
		t.Run(name, func(t *testing.T) {
			list := accountsDir(t)("accounts.yaml", "billing: {secret-file: b/secret, keys: b/}\nsearch: {secret-file: s/secret, keys: s/}")
			t.Chdir(filepath.Dir(list))
			err := errors.Join(os.MkdirAll("b/v1", 0o700), os.Mkdir("s", 0o700), os.WriteFile("b/v1/secret", []byte("billing-secret"), 0o600),
				os.Symlink("v1", "b/data"), os.Symlink("data/secret", "b/secret"), os.Symlink(target, "s/secret"))
			if err != nil {
				t.Fatal(err)
			}
			c := parse(t, "--accounts-file", list)
			if p := c.Accounts.Problem(); ownerOf(c, "billing-secret") != "billing" || !strings.HasPrefix(p, "the account search has no secret") {
				t.Errorf("the secret is of %q, and the problem is %q", ownerOf(c, "billing-secret"), p)
			}
		})
	}
}

func TestSecretFileWithATilde(t *testing.T) {
	clean(t)
	c := parse(t, "--accounts-file", accountsDir(t)("accounts.yaml", billing+"search: {secret-file: ~/search, keys: s/}"))
	if !strings.Contains(c.Accounts.Problem(), "a ~, which is not expanded") {
		t.Error(c.Accounts.Problem())
	}
}

func TestFileThatAlwaysChangesHoldsUpNobody(t *testing.T) {
	clean(t)
	write := accountsDir(t)
	c := parse(t, "--accounts-file", write("accounts.yaml", billing+search))
	write("billing", "new")
	for i := range maxUnsettled {
		write("search", fmt.Sprint("search-", i))
		c.ReloadChanged()
		if taken := ownerOf(c, "new") == "billing"; taken != (i > 0) {
			t.Errorf("at check %d the new secret is taken: %t", i, taken)
		}
	}
	if ownerOf(c, fmt.Sprint("search-", maxUnsettled-1)) != "search" {
		t.Error("the file that changes is never taken")
	}
}

func TestBlockedFileOfTheNodeStopsNoOtherReload(t *testing.T) {
	clean(t)
	for file, setting := range map[string]string{"root": "--secret-file", "accounts.yaml": "--accounts-file"} {
		synctest.Test(t, func(t *testing.T) {
			write := accountsDir(t)
			c := parse(t, "--accounts-file", write("accounts.yaml", billing), "--secret-file", write("root", "root"), "--admin-secret-file", write("admin", "admin"))
			replace(t, write(file, ""), mkfifo)
			write("billing", "new")
			write("admin", "new-admin")
			var reported []error // a later result of the setting would end its problem
			for _, r := range twoChecks(c) {
				if r.What == setting {
					reported = append(reported, r.Err)
				}
			}
			if len(reported) != 1 || reported[0] == nil || ownerOf(c, "new") != "billing" || !c.AdminSecrets.Has([]byte("new-admin")) {
				t.Errorf("with a blocked %s: %v", setting, reported)
			}
		})
	}
}

func TestNodeAndAccountWithOneSecret(t *testing.T) {
	clean(t)
	write := accountsDir(t)
	c := parse(t, "--accounts-file", write("accounts.yaml", billing+search), "--secret-file", write("root", "search-secret"))
	write("root", "billing-secret")
	r := twoChecks(c)
	if len(r) != 1 || r[0].Err == nil || c.Secrets.Has([]byte("billing-secret")) || ownerOf(c, "billing-secret") != "billing" {
		t.Errorf("the node has taken the secret of an account: %+v", r)
	}
	write("root", "its-own")
	twoChecks(c)
	if ownerOf(c, "search-secret") != "search" || c.Accounts.Problem() != "" {
		t.Errorf("after the node has got a secret of its own: %s", c.Accounts.Problem())
	}
}

func TestAdminRequireSecret(t *testing.T) {
	clean(t)
	refused(t, []string{"--admin-require-secret"}, "needs a secret", "--read-secret-file")
	if !parse(t, "--config", file(t, "admin-require-secret: true"), "--read-secret-file", file(t, "read")).AdminRequireSecret {
		t.Error("the setting is not read")
	}
}

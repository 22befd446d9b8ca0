package config

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/settings/userfile"
)

const (
	// maxAccountSecretFile is the limit of the clients' secret files, too.
	maxAccountSecretFile = 64 << 10
	// maxUnsettled is after how many checks a secret file counts although it changes all the time.
	maxUnsettled = 3
	// revokeAfter is how long a secret file must stay empty to revoke its secrets. A program that replaces
	// the secret may empty the file first.
	revokeAfter = time.Minute
)

// accountFiles loads the accounts file and the secret files that it names. Teams write their own
// secret files, so each is loaded by itself: none can hold up another, or the accounts file.
type accountFiles struct {
	cfg     *Config
	source  source                    // the accounts file
	list    *accounts.List            // its latest valid content
	secrets map[string]*accountSecret // by the path in the list
}

// accountSecret is the secret file of an account.
type accountSecret struct {
	secretContent                   // as it was last taken
	seen          [sha256.Size]byte // digest at the latest check
	unsettled     int               // checks in a row that found other content
	emptySince    time.Time         // zero unless the latest check found the file empty
	revoked       bool              // the file has stayed empty for revokeAfter
}

// noteEmpty takes the content at a check, and reports whether that revokes the secrets now.
func (s *accountSecret) noteEmpty(content secretContent, now time.Time) bool {
	switch {
	case !errors.Is(content.err, userfile.ErrEmpty):
		s.emptySince = time.Time{}
	case s.emptySince.IsZero():
		s.emptySince = now
	case !s.revoked && now.Sub(s.emptySince) >= revokeAfter:
		s.revoked = true
		return true
	}
	return false
}

// secretContent is the result of reading a secret file.
type secretContent struct {
	lines   [][]byte
	err     error
	warning string
}

func (c *secretContent) digest() [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%q %v", c.lines, c.err))
}

// openAccounts reads the accounts. It needs the node's own secrets.
func (c *Config) openAccounts() error {
	if c.AccountsFile == "" {
		return nil
	}
	c.Accounts = accounts.NewRegistry()
	f := &accountFiles{cfg: c}
	f.source = source{files: []string{c.AccountsFile}, read: f.readList}
	c.accountFiles = f
	r := f.reload(true, nil)[0]
	c.Warnings = append(c.Warnings, r.Warnings...)
	return r.Err
}

// readList reads the accounts file. After an error the earlier list stays.
func (f *accountFiles) readList() Reloaded {
	name, r := f.cfg.AccountsFile, Reloaded{What: "--accounts-file"}
	raw, err := userfile.Read(name)
	if err != nil {
		r.Err = Temporary{fmt.Errorf("--accounts-file: %w", err)}
		return r
	}
	list, err := accounts.ParseList(raw, f.cfg.TLSClientCA != "")
	if err != nil {
		r.Err = fmt.Errorf("--accounts-file %s: %w", name, err)
		return r
	}
	f.list = list
	return r
}

// reload is Config.reload for the accounts. others are the results of the node's own files.
func (f *accountFiles) reload(all bool, others []Reloaded) (done []Reloaded) {
	r, report := f.source.reload(all)
	if report && r.Err != nil {
		done = append(done, r)
	}
	if f.list == nil {
		return done
	}
	newList := report && r.Err == nil
	newSecrets := f.readSecrets(all)
	// The node may have given up a secret that an account was refused.
	mayBeResolved := f.cfg.Accounts.Problem() != "" && slices.ContainsFunc(others, func(r Reloaded) bool { return !r.TLS && r.Err == nil })
	if newList || newSecrets || mayBeResolved {
		done = append(done, f.putInForce())
	}
	return done
}

// readSecrets reads all secret files, and reports whether it has taken new content. Without atOnce, a
// changed file counts at the next check: it may be half written.
func (f *accountFiles) readSecrets(atOnce bool) (changed bool) {
	paths := f.list.SecretFiles()
	now := make(map[string]*accountSecret, len(paths))
	for i, content := range f.contents(paths) {
		s, seen := f.secrets[paths[i]], content.digest()
		switch {
		case s != nil && seen == s.digest():
			s.secretContent, s.unsettled = content, 0
		case s == nil, atOnce, seen == s.seen, s.unsettled+1 >= maxUnsettled:
			s, changed = &accountSecret{secretContent: content}, true
		default:
			s.unsettled++
		}
		s.seen = seen
		revokes := s.noteEmpty(content, time.Now())
		changed = changed || revokes
		now[paths[i]] = s
	}
	f.secrets = now
	return changed
}

// contents reads the secret files with these paths.
func (f *accountFiles) contents(paths []string) []secretContent {
	names := slices.Clone(paths)
	for i, path := range paths {
		if !filepath.IsAbs(path) {
			names[i] = filepath.Join(filepath.Dir(f.cfg.AccountsFile), path)
		}
	}
	files := userfile.LoadEach(names, maxAccountSecretFile)
	linksTo := linksAmong(files)
	all := make([]secretContent, len(files))
	for i, file := range files {
		c := &all[i]
		c.lines, c.err = secretsIn(file, "the file", names[i])
		c.warning = publicWarning(file, names[i])
		target, isLink := linksTo[i]
		switch {
		case isLink:
			c.lines, c.err = nil, fmt.Errorf("the file %s is a link to %s, the secret file of another account", names[i], names[target])
		case errors.Is(c.err, os.ErrNotExist) && leftover(paths[i]) != "":
			c.err = fmt.Errorf("the path %q has %s, and nothing has that name", paths[i], leftover(paths[i]))
		}
	}
	return all
}

// putInForce gives the node the list with the secrets as they were last taken.
func (f *accountFiles) putInForce() Reloaded {
	c, r := f.cfg, Reloaded{What: "--accounts-file"}
	if f.source.failed {
		r.What = "the secret files of the accounts" // the error of the accounts file still stands
	}
	file := f.list.Load(accounts.Sources{
		Taken:   c.settingWith,
		Earlier: c.Accounts,
		Secrets: func(path string) ([][]byte, error) {
			s := f.secrets[path]
			if s.revoked {
				return nil, nil
			}
			if s.warning != "" && len(r.Warnings) == 0 { // there may be a thousand
				r.Warnings = append(r.Warnings, s.warning)
			}
			return s.lines, s.err
		},
	})
	c.Accounts.Replace(file)
	if c.Accounts.Problem() != "" {
		r.Warnings = append(r.Warnings, c.Accounts.Problem())
	}
	r.Warnings = append(r.Warnings, f.revocationWarnings()...)
	r.Accepted, r.TwoSecrets = file.Secrets()
	return r
}

// revocationWarnings names the files whose accounts have no secret on purpose, which is no problem for the status.
func (f *accountFiles) revocationWarnings() []string {
	paths := slices.DeleteFunc(slices.Clone(f.list.SecretFiles()), func(path string) bool { return !f.secrets[path].revoked })
	if len(paths) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the accounts with these secret files have no secret, because the files have stayed empty: %.1000s", strings.Join(paths, ", "))}
}

// settingWith returns the flag whose file has this secret, or "".
func (c *Config) settingWith(secret []byte) string {
	for _, s := range c.secretFiles() {
		if (*s.set).Has(secret) {
			return s.flag
		}
	}
	return ""
}

// checkAudit refuses prefixes that would have no effect.
func (c *Config) checkAudit() error {
	for _, prefix := range c.AuditPrefixes {
		if err := accounts.CheckPrefix(prefix, "billing/,reports/"); err != nil {
			return fmt.Errorf("--audit-prefixes: %w", err)
		}
	}
	if len(c.AuditPrefixes) > 0 && c.AuditLog == "" {
		return errors.New("--audit-prefixes needs --audit-log: the file to write to")
	}
	return nil
}

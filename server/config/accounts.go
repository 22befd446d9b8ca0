package config

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/internal/secrets"
	"github.com/stile-lock/stile/server/internal/userfile"
)

// openAccounts reads the accounts, and adds them to what is reloaded. It needs the node's own secrets.
func (c *Config) openAccounts() error {
	if c.AccountsFile == "" {
		return nil
	}
	c.Accounts = accounts.NewRegistry()
	var files []string
	s := source{more: func() []string { return files }, files: []string{c.AccountsFile}}
	s.read = func() (r Reloaded) {
		r, files = c.readAccounts()
		return r
	}
	s.read() // to learn the files, whose digest must be older than what is in force
	s.seen = s.digest()
	s.tried = s.seen
	r := s.read()
	c.reloadable, c.Warnings = append(c.reloadable, s), append(c.Warnings, r.Warnings...)
	return r.Err
}

// readAccounts puts the file in force, unless it is wrong. It returns the secret files that it has tried.
func (c *Config) readAccounts() (r Reloaded, files []string) {
	r.What = "--accounts-file"
	raw, err := userfile.Read(c.AccountsFile)
	if err != nil {
		r.Err = Temporary{fmt.Errorf("--accounts-file: %w", err)}
		return r, nil
	}
	f, err := accounts.Parse(raw, accounts.Sources{
		Certificates: c.TLSClientCA != "",
		Taken:        c.settingWith,
		Earlier:      c.Accounts,
		Secrets: func(path string) ([][]byte, error) {
			if _, err := checkPath("the path", path); err != nil {
				return nil, err
			}
			if !filepath.IsAbs(path) {
				path = filepath.Join(filepath.Dir(c.AccountsFile), path)
			}
			set := secrets.NewSet()
			warning, err := (&secretFile{flag: "the file", name: path, most: 2, set: &set}).read()
			if files = append(files, path); warning != "" && len(r.Warnings) == 0 { // there may be a thousand
				r.Warnings = append(r.Warnings, warning)
			}
			if err != nil {
				return nil, accounts.Unusable{Err: err}
			}
			return set.All(), nil
		},
	})
	if err != nil {
		r.Err = fmt.Errorf("--accounts-file %s: %w", c.AccountsFile, userfile.ExplainYAML(raw, err))
		return r, files
	}
	c.Accounts.Replace(f)
	if problem := c.Accounts.Problem(); problem != "" {
		r.Warnings = append(r.Warnings, problem)
	}
	r.Accepted, r.TwoSecrets = f.Secrets()
	return r, files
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

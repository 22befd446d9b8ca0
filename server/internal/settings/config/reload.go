package config

import (
	"crypto/sha256"
	"fmt"

	"github.com/stile-lock/stile/server/internal/settings/userfile"
)

// Reloaded is the result for one setting or group of settings.
type Reloaded struct {
	What       string   // the flags
	Accepted   int      // how many secrets are in force
	TwoSecrets []string // the accounts that have two
	TLS        bool     // the files are certificates, not secrets
	Warnings   []string // for the log
	Err        error    // the file is invalid, and its previous content stays in force
}

// source is a setting, or a group of settings, whose files can change at runtime.
type source struct {
	files  []string
	read   func() Reloaded
	absent func() bool // there is nothing to read; nil: there always is

	seen   [sha256.Size]byte // digest at the latest check
	tried  [sha256.Size]byte // digest when the files were last read
	failed bool              // they were invalid then
}

func (c *Config) sources() (all []source) {
	for _, s := range c.secretFiles() {
		all = append(all, source{files: []string{s.name}, absent: s.absent, read: func() Reloaded {
			warning, err := s.read(c.Accounts)
			r := Reloaded{What: s.flag, Accepted: len((*s.set).All()), Err: err}
			if warning != "" {
				r.Warnings = []string{warning}
			}
			return r
		}})
	}
	if c.TLSCert != "" {
		files := []string{c.TLSCert, c.TLSKey, c.TLSClientCA, c.TLSCA}
		all = append(all, source{files: files, read: func() Reloaded {
			r := Reloaded{What: "--tls-cert and its related files", TLS: true, Err: c.TLS.Reload()}
			if r.Err == nil {
				r.Warnings = c.TLS.Warnings()
			}
			return r
		}})
	}
	for i := range all {
		all[i].seen = digest(all[i].files)
		all[i].tried = all[i].seen
	}
	return all
}

// digest returns a hash of the files' content. Unlike their times, it detects every kind
// of change: a write, a rename, or a symbolic link to another file.
func digest(files []string) (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, name := range files {
		if name == "" {
			continue
		}
		content, err := userfile.Read(name)
		h.Write(fmt.Appendf(nil, "%d %t ", len(content), err == nil))
		h.Write(content)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// Reload reads all secret and certificate files again. What is new is in force at once. The
// caller has to close the connections that used a removed secret.
//
// Reload and ReloadChanged must not be called concurrently.
func (c *Config) Reload() []Reloaded { return c.reload(true) }

// ReloadChanged reads only files that have changed since they were last read. Call it
// every few seconds. It reads a file only if that has not changed since the previous
// call, because a key may be written a moment after its certificate. An invalid file is
// reported once and retried at each call: a certificate may become valid.
func (c *Config) ReloadChanged() []Reloaded { return c.reload(false) }

func (c *Config) reload(all bool) (done []Reloaded) {
	for i := range c.reloadable {
		r, report := c.reloadable[i].reload(all)
		if report {
			done = append(done, r)
		}
	}
	if c.accountFiles != nil {
		done = append(done, c.accountFiles.reload(all, done)...)
	}
	return done
}

// reload reads the files if all is set, or if they have changed and then stayed the same. report is
// false if there is nothing new to say.
func (s *source) reload(all bool) (r Reloaded, report bool) {
	now := digest(s.files)
	settled, changed := now == s.seen, now != s.tried
	s.seen = now
	due := all || (settled && (changed || s.failed))
	if !due || (s.absent != nil && s.absent()) {
		return r, false
	}
	s.tried = now
	r = s.read()
	s.failed = r.Err != nil
	return r, all || changed || !s.failed
}

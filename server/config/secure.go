package config

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/certs"
	"github.com/stile-lock/stile/server/internal/accounts"
	"github.com/stile-lock/stile/server/internal/disk"
	"github.com/stile-lock/stile/server/internal/secrets"
	"github.com/stile-lock/stile/server/internal/userfile"
)

// readSecrets reads all secret files.
func (c *Config) readSecrets() error {
	for _, s := range c.secretFiles() {
		*s.set = secrets.NewSet()
		if s.absent() {
			c.Warnings = append(c.Warnings, s.flag+" "+s.name+" does not exist: until it does, admin requests need the admin secret")
			continue
		}
		warning, err := s.read(c.Accounts)
		if err != nil {
			return err
		}
		if warning != "" {
			c.Warnings = append(c.Warnings, warning)
		}
	}
	if c.AdminSecretFile == "" {
		c.AdminSecrets = c.Secrets
	}
	return nil
}

// secretFile is a setting with a secret file.
type secretFile struct {
	flag, name string
	most       int // maximum number of lines
	set        **secrets.Set
	optional   bool
}

// absent reports whether an optional file is missing, and was never read.
func (s *secretFile) absent() bool {
	if !s.optional || len((*s.set).All()) > 0 {
		return false
	}
	return errors.Is(userfile.Load(s.name).Err, os.ErrNotExist)
}

// readSecretIsOptional reports whether another secret protects the admin port: a Kubernetes Secret
// may lack the key.
func (c *Config) readSecretIsOptional() bool { return c.AdminSecretFile != "" || c.SecretFile != "" }

func (c *Config) secretFiles() []secretFile {
	all := []secretFile{
		{"--secret-file", c.SecretFile, 2, &c.Secrets, false},
		{"--admin-secret-file", c.AdminSecretFile, 2, &c.AdminSecrets, false},
		{"--read-secret-file", c.ReadSecretFile, 2, &c.ReadSecrets, c.readSecretIsOptional()},
		// One line: nodes prove that they know the secret, without saying which one.
		{"--cluster-secret-file", c.ClusterSecretFile, 1, &c.ClusterSecret, false},
	}
	return slices.DeleteFunc(all, func(s secretFile) bool { return s.name == "" })
}

// read puts the lines of the file in force. There is at least one.
func (s *secretFile) read(inForce *accounts.Registry) (warning string, err error) {
	file := userfile.Load(s.name)
	set, err := secretsIn(file, s.flag, s.name, s.most)
	if err != nil {
		return "", err
	}
	for _, secret := range set {
		a := inForce.BySecret(secret)
		if a != nil { // its clients would get the rights of this setting
			return "", fmt.Errorf("%s %s has a secret of the account %s: make a new secret", s.flag, s.name, a.Name)
		}
	}
	(*s.set).Replace(set)
	return publicWarning(file, s.name), nil
}

// secretsIn returns the lines of a secret file, at least one. Its errors begin with the setting.
func secretsIn(file userfile.File, setting, name string, most int) ([][]byte, error) {
	if file.Err != nil {
		return nil, Temporary{fmt.Errorf("%s: %w", setting, file.Err)}
	}
	if len(file.Raw) == 0 && file.Info.Mode()&os.ModeNamedPipe != 0 {
		return nil, fmt.Errorf("%s %s is a pipe, which can be read only once: give a file, because the node reloads it", setting, name)
	}
	set, wrong := userfile.Secrets(file.Raw, most)
	if wrong == nil {
		return set, nil
	}
	want := fmt.Sprintf("want one line of 1 to %d bytes without spaces or control characters", protocol.MaxSecret)
	if most > 1 {
		want += ", and optionally a second one, which is accepted too, for changing the secret"
	}
	err := fmt.Errorf("%s %s: %s; %s", setting, name, wrong, want)
	if len(file.Raw) == 0 {
		err = Temporary{err} // another program may be writing it
	}
	return nil, err
}

// publicWarning returns a warning if everybody can read a secret file, or else "".
func publicWarning(file userfile.File, name string) string {
	if file.Err != nil || !disk.Public(file.Info) {
		return ""
	}
	return "every user of this machine can read " + name + ": chmod 600 it"
}

// checkTLS refuses TLS settings that have no effect without others.
func (c *Config) checkTLS() error {
	switch {
	case c.TLSCert != "" && c.TLSKey == "":
		return errors.New("--tls-cert needs --tls-key: the file with its private key")
	case c.TLSKey != "" && c.TLSCert == "":
		return errors.New("--tls-key needs --tls-cert: the file with its certificate")
	case c.TLSClientCA != "" && c.TLSCert == "":
		return errors.New("--tls-client-ca needs --tls-cert and --tls-key: without them the node does not use TLS, and clients can't present a certificate")
	case c.TLSCA != "" && c.TLSCert == "":
		return errors.New("--tls-ca needs --tls-cert and --tls-key: nodes use TLS between each other only if each has a certificate")
	}
	return nil
}

// openTLS reads the TLS files. It needs Self and PeerList.
func (c *Config) openTLS() (err error) {
	if c.TLSCert == "" {
		return nil
	}
	files := certs.Files{Cert: c.TLSCert, Key: c.TLSKey, ClientCA: c.TLSClientCA, CA: c.TLSCA}
	if len(c.PeerList) > 1 {
		if files.Host, _, err = net.SplitHostPort(c.PeerList[c.Self].Addr); err != nil {
			return err
		}
	} else {
		files.ClientHost = c.clientHost()
	}
	if c.TLS, err = certs.Open(files); err != nil {
		if errors.As(err, new(x509.HostnameError)) {
			return err
		}
		return Temporary{err} // it may be not valid yet, or another program may be writing it
	}
	c.Warnings = append(c.Warnings, c.TLS.Warnings()...)
	return nil
}

// clientHost returns the host by which clients know a node without peers, empty if the
// settings don't have it.
func (c *Config) clientHost() string {
	host, _, err := net.SplitHostPort(cmp.Or(c.Advertise, c.Listen))
	if err != nil {
		return ""
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		return ""
	}
	return host
}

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
		fmt.Fprintf(h, "%d %t ", len(content), err == nil)
		h.Write(content)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// Reload reads all secret and certificate files again. What is new is in force at once, for
// new connections.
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
	due := all || settled && (changed || s.failed)
	if !due || s.absent != nil && s.absent() {
		return r, false
	}
	s.tried = now
	r = s.read()
	s.failed = r.Err != nil
	return r, all || changed || !s.failed
}

package config

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/settings/userfile"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// maxSecrets is how many secrets a file can have: the new one and the old one.
const maxSecrets = 2

// readSecrets reads all secret files.
func (c *Config) readSecrets() error {
	for _, s := range c.secretFiles() {
		*s.set = secrets.NewSet()
		if s.absent() {
			c.Warnings = append(c.Warnings, s.flag+" "+s.name+" does not exist: until it does, admin requests need another secret")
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
	return nil
}

// secretFile is a setting with a secret file.
type secretFile struct {
	flag, name string
	set        **secrets.Set
	optional   bool
	isKey      bool // of an HMAC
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
		{"--secret-file", c.SecretFile, &c.Secrets, false, true},
		{"--admin-secret-file", c.AdminSecretFile, &c.AdminSecrets, false, false},
		{"--read-secret-file", c.ReadSecretFile, &c.ReadSecrets, c.readSecretIsOptional(), false},
		{"--cluster-secret-file", c.ClusterSecretFile, &c.ClusterSecret, false, true},
	}
	return slices.DeleteFunc(all, func(s secretFile) bool { return s.name == "" })
}

// read puts the lines of the file in force. There is at least one.
func (s *secretFile) read(inForce *accounts.Registry) (warning string, err error) {
	file := userfile.Load(s.name)
	set, err := secretsIn(file, s.flag, s.name)
	if err != nil {
		return "", err
	}
	for _, secret := range set {
		if s.isKey && fips140.Enforced() && len(secret) < secrets.MinFIPSKey {
			return "", fmt.Errorf("%s %s has a secret of fewer than %d bytes, which GODEBUG=fips140=only does not allow: use 24 random bytes", s.flag, s.name, secrets.MinFIPSKey)
		}
		a := inForce.BySecret(secret)
		if a != nil { // its clients would get the rights of this setting
			return "", fmt.Errorf("%s %s has a secret of the account %s: make a new secret", s.flag, s.name, a.Name)
		}
	}
	(*s.set).Replace(set)
	return publicWarning(file, s.name), nil
}

// secretsIn returns the lines of a secret file, at least one. Its errors begin with the setting.
func secretsIn(file userfile.File, setting, name string) ([][]byte, error) {
	if file.Err != nil {
		return nil, Temporary{fmt.Errorf("%s: %w", setting, file.Err)}
	}
	if len(file.Raw) == 0 && file.Info.Mode()&os.ModeNamedPipe != 0 {
		return nil, fmt.Errorf("%s %s is a pipe, which can be read only once: give a file, because the node reloads it", setting, name)
	}
	set, wrong := userfile.Secrets(file.Raw, maxSecrets)
	if wrong == nil {
		return set, nil
	}
	want := fmt.Sprintf("want one line of 1 to %d bytes without spaces or control characters, saved as UTF-8, "+
		"and optionally a second one, which is accepted too, for changing the secret", protocol.MaxSecret)
	err := fmt.Errorf("%s %s: %w; %s", setting, name, wrong, want)
	if len(file.Raw) == 0 {
		err = Temporary{err} // another program may be writing it
	}
	return nil, err
}

// publicWarning returns a warning if everybody can read a secret file, or else "".
func publicWarning(file userfile.File, name string) string {
	if !file.Public {
		return ""
	}
	return "every user of this machine can read " + name + ": chmod 600 it"
}

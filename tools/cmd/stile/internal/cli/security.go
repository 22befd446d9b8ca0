package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/plaintext"
)

// credentials reloads the secret and the certificates for each connection, because
// a job may outlive them. The first read takes as long as it needs, unless ctx ends.
func (a *app) credentials(ctx context.Context) (client.Option, error) {
	var first loaded
	select {
	case first = <-inBackground(a.firstCredentials):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if first.err != nil {
		return nil, first.err
	}
	r := &reloader{read: a.readCredentials, warn: a.warn, inForce: first}
	if a.hasPipe {
		r.read = func() loaded { return first }
	}
	return client.Credentials(r.credentials), nil
}

// firstCredentials finds the URL, and reads each file once.
func (a *app) firstCredentials() loaded {
	err := a.findURL()
	if err != nil {
		return loaded{err: err}
	}
	a.hasPipe = slices.ContainsFunc([]string{a.SecretFile, a.TLSCA, a.TLSCert, a.TLSKey}, isPipe) || a.url != nil && isPipe(a.url.File)
	return a.credentialsWith(a.url)
}

// readCredentials reads the files again.
func (a *app) readCredentials() loaded {
	if a.url == nil {
		return a.credentialsWith(nil)
	}
	u, err := a.url.Reload()
	if err != nil {
		return loaded{err: err}
	}
	return a.credentialsWith(u)
}

func (a *app) credentialsWith(u *client.URL) (l loaded) {
	l.secret, l.err = a.secret("--secret-file", a.SecretFile)
	if l.err == nil {
		l.tls, l.err = a.tls()
	}
	l = l.withURL(u, a.addrs())
	if l.err == nil {
		a.used.remember(l.secret, l.tls)
	}
	return l
}

// isPipe reports whether a file can be read only once, as that of <(…).
func isPipe(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular()
}

// secret reads a secret from a file; "" for no file. Of the two lines that a node's file may have,
// it returns the first.
func (a *app) secret(flag, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	a.warnIfReadable(flag, name)
	if err := checkPath(flag, name); err != nil {
		return "", err
	}
	secret, err := client.ReadSecretFile(name)
	if err != nil {
		return "", failed(ExitFailure, "%s %w", flag, err)
	}
	return secret, nil
}

// warnIfReadable warns, once, of a file with a secret that everybody can read.
func (a *app) warnIfReadable(flag, name string) {
	if _, again := a.warnedOf.LoadOrStore(name, true); again {
		return
	}
	info, err := os.Stat(name)
	if err == nil && runtime.GOOS != "windows" && isPublic(name, info.Mode()) {
		a.warn("warning: every user of this machine can read %s (%s): chmod 600 it", name, flag)
	}
}

// warnIfSkipped prints the client's warning about an address that may not get the secret. It prints also without a
// terminal, because the job has no failover to that node.
func (a *app) warnIfSkipped(addr, reason string) {
	if plaintext.IsRefusal(reason) {
		a.warn("warning: %s is skipped, as %v: %s", addr, plaintext.ErrRefused, plaintext.Cure)
	}
}

// isPublic reports whether every user can read a file. The mode doesn't tell in /run/secrets: Docker mounts a container's
// secrets there, which must be readable by all for the container's user, and a directory on the host protects them.
func isPublic(name string, mode os.FileMode) bool {
	return mode.IsRegular() && mode.Perm()&0o004 != 0 && !strings.HasPrefix(name, "/run/secrets/") && !isInPrivateDir(name)
}

// isInPrivateDir reports whether other users can't enter one of the directories above a file. Of a symbolic
// link, the target counts.
func isInPrivateDir(name string) bool {
	// The working directory may be known by a link too. Abs would resolve a ".." in name without regard to links.
	if !filepath.IsAbs(name) {
		wd, _ := os.Getwd() // without it, the file is not found
		name = wd + string(filepath.Separator) + name
	}
	path, err := filepath.EvalSymlinks(name)
	if err != nil {
		return errors.Is(err, fs.ErrPermission)
	}
	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		dir, err := os.Stat(path)
		if err == nil && dir.Mode().Perm()&0o001 == 0 {
			return true
		}
	}
	return false
}

// tls returns the settings for TLS, nil for none.
func (a *app) tls() (*tls.Config, error) {
	if !a.TLS && a.TLSCA == "" && a.TLSCert == "" && a.TLSKey == "" {
		return nil, nil
	}
	if err := cmp.Or(checkPath("--tls-ca", a.TLSCA), checkPath("--tls-cert", a.TLSCert), checkPath("--tls-key", a.TLSKey)); err != nil {
		return nil, err
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.TLSCA != "" {
		pool, err := client.ReadCAFile(a.TLSCA)
		if err != nil {
			return nil, failed(ExitFailure, "--tls-ca %w", err)
		}
		cfg.RootCAs = pool
	}
	if (a.TLSCert == "") != (a.TLSKey == "") {
		return nil, failed(ExitFailure, "--tls-cert and --tls-key go together: give both, or neither")
	}
	if a.TLSCert != "" {
		a.warnIfReadable("--tls-key", a.TLSKey)
		pair, err := client.ReadKeyPair(a.TLSCert, a.TLSKey)
		if err != nil {
			return nil, failed(ExitFailure, "--tls-cert %s, --tls-key %s: %w", a.TLSCert, a.TLSKey, err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

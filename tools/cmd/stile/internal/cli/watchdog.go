package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
)

// Guard is the main function of the watchdog, see [job.GuardArg].
func Guard() { job.Guard(releaseForKilled) }

// releaseOrder is what the watchdog needs to release the locks of a stile that was killed.
type releaseOrder struct {
	Tokens      map[string]uint64 // by key
	Addrs, Name string
	RetryFor    time.Duration
	Plaintext   bool

	// Files are read at the release, because a job may outlive its secret and its certificates.
	// They are nil if one of them can be read only by stile itself.
	Files *Globals
	// A URL in a file has its path and the parts that stay in URL. Any other URL is in URLText.
	URL     *client.URL
	URLText string
	// The credentials at the start of the job, for when the files can't be read. All but the secret are in DER.
	Secret     string
	TLS        bool
	CAs, Chain [][]byte
	Key        []byte
}

// usedCredentials remembers the credentials of the latest connection.
type usedCredentials struct {
	mu     sync.Mutex
	secret string
	tls    *tls.Config
	cas    [][]byte // that have vouched for a server; an x509.CertPool can't be listed
}

func (u *usedCredentials) remember(secret string, cfg *tls.Config) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.secret, u.tls = secret, cfg
	if cfg != nil {
		cfg.VerifyConnection = u.rememberCAs // runs after the usual verification
	}
}

func (u *usedCredentials) rememberCAs(state tls.ConnectionState) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, chain := range state.VerifiedChains {
		ca := chain[len(chain)-1].Raw
		if !slices.ContainsFunc(u.cas, func(known []byte) bool { return bytes.Equal(known, ca) }) {
			u.cas = append(u.cas, ca)
		}
	}
	return nil
}

// releaseOrder returns the encoded order for locks.
func (a *app) releaseOrder(locks []*client.Lock) (_ []byte, err error) {
	o := releaseOrder{Tokens: map[string]uint64{}, Addrs: a.addrs(), Name: a.name(), RetryFor: a.retryFor(defaultRetry), Files: a.credentialFiles()}
	o.Plaintext = a.Plaintext
	o.addURL(a)
	for _, l := range locks {
		o.Tokens[l.Key()] = l.Token()
	}
	u := &a.used
	u.mu.Lock()
	defer u.mu.Unlock()
	o.Secret = u.secret
	o.TLS = u.tls != nil
	o.CAs = u.cas
	if o.TLS && len(u.tls.Certificates) > 0 {
		o.Chain = u.tls.Certificates[0].Certificate
		o.Key, err = x509.MarshalPKCS8PrivateKey(u.tls.Certificates[0].PrivateKey)
		if err != nil {
			return nil, err
		}
	}
	var data bytes.Buffer
	err = gob.NewEncoder(&data).Encode(o)
	return data.Bytes(), err
}

// credentialFiles returns the security flags for a process with another directory and other descriptors, or nil.
func (a *app) credentialFiles() *Globals {
	if a.hasPipe {
		return nil
	}
	g := &Globals{SecretFile: a.SecretFile, TLS: a.TLS, TLSCA: a.TLSCA, TLSCert: a.TLSCert, TLSKey: a.TLSKey}
	for _, file := range []*string{&g.SecretFile, &g.TLSCA, &g.TLSCert, &g.TLSKey} {
		if *file == "" {
			continue
		}
		*file = pathForWatchdog(*file)
		if *file == "" {
			return nil
		}
	}
	return g
}

// pathForWatchdog returns "" for a file that only stile itself can read.
func pathForWatchdog(file string) string {
	path, err := filepath.Abs(file)
	isDescriptor := path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/")
	if err != nil || isDescriptor {
		return ""
	}
	return path
}

func (o *releaseOrder) addURL(a *app) {
	switch {
	case a.url == nil:
	case a.url.Variable == "":
		o.URLText = a.Addrs
	case a.url.File == "":
		o.URLText = os.Getenv(a.url.Variable)
	default:
		o.URL = &client.URL{Addrs: a.url.Addrs, TLS: a.url.TLS, File: pathForWatchdog(a.url.File)}
		if o.URL.File == "" {
			o.Files = nil
		}
	}
}

func (o *releaseOrder) credentials() client.Option {
	atStart := o.credentialsAtStart()
	r := &reloader{read: func() loaded { return atStart }, warn: func(string, ...any) {}, inForce: atStart}
	if o.Files != nil {
		// Stile has warned of these files before. The addresses count as given, because they may not be the URL's.
		a := &app{Globals: *o.Files, Streams: Streams{Err: io.Discard}, url: o.URL, given: map[string]int{"addrs": 1}}
		a.Addrs = o.Addrs
		if o.URLText != "" {
			a.url, _ = client.FindURL(o.URLText) // stile has parsed it before
		}
		r.read = a.readCredentials
	}
	return client.Credentials(r.credentials)
}

func (o *releaseOrder) credentialsAtStart() loaded {
	if !o.TLS {
		return loaded{secret: o.Secret}
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
	for _, der := range o.CAs {
		ca, err := x509.ParseCertificate(der)
		if err != nil {
			return loaded{err: err}
		}
		cfg.RootCAs.AddCert(ca)
	}
	if o.Key == nil {
		return loaded{secret: o.Secret, tls: cfg}
	}
	key, err := x509.ParsePKCS8PrivateKey(o.Key)
	cfg.Certificates = []tls.Certificate{{Certificate: o.Chain, PrivateKey: key}}
	return loaded{secret: o.Secret, tls: cfg, err: err}
}

// releaseForKilled is the watchdog's [job.ReleaseFunc]. It tries for as long as --retry-for says.
func releaseForKilled(ctx context.Context, data []byte) error {
	var o releaseOrder
	err := gob.NewDecoder(bytes.NewReader(data)).Decode(&o)
	if err != nil {
		return fmt.Errorf("stile was killed before it had named the lock: %w", err)
	}
	options := []client.Option{client.Name(o.Name), o.credentials(), client.Logger(slog.New(slog.DiscardHandler))}
	if o.Plaintext {
		options = append(options, client.Plaintext())
	}
	c, err := client.Dial(ctx, o.Addrs, options...)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	giveUp := time.Now().Add(o.RetryFor)
	results := make(chan error)
	for key, token := range o.Tokens {
		go func() {
			err := c.Release(ctx, key, token)
			for errors.Is(err, client.ErrUndelivered) && time.Now().Before(giveUp) {
				err = c.Release(ctx, key, token)
			}
			results <- err
		}()
	}
	for range o.Tokens {
		result := <-results
		if result != nil && !errors.Is(result, client.ErrNotHeld) {
			err = result
		}
	}
	return err
}

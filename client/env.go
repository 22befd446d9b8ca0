package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// DialEnv is [Dial] with the settings of the environment, which the program stile reads as well:
//
//	STILE_URL          the addresses, the secret and the CA: stiles://SECRET@HOST,HOST?ca=CA
//	STILE_URL_FILE     a file with that URL
//	STILE_ADDRS        the addresses, which beside a URL must be the URL's; 127.0.0.1:5625 without both
//	STILE_SECRET_FILE  see [SecretFile]
//	STILE_TLS          true: TLS with this machine's authorities; the next three imply TLS
//	STILE_TLS_CA       PEM file with the authorities of the servers
//	STILE_TLS_CERT     PEM file with this client's certificate
//	STILE_TLS_KEY      PEM file with its key
//	STILE_PLAINTEXT    true: see [Plaintext]
//	STILE_NAME         see [Name]
//	STILE_RETRY_FOR    see [RetryFor]; a duration like 30s
//
// Options win over variables, and both win over the URL's secret and CAs. Nothing turns TLS off for
// stiles://. The files are read again for each connection, so they can change while the program
// runs. Only the addresses stay the first ones.
//
// A variable that can't be used gives an error that wraps [ErrInvalid] and names it. That includes
// an empty one, as TLS must not be off because a script had no value for
// STILE_TLS_CA. The likely mistake STILE_SECRET is an error too, and so is a misspelt
// STILE_URL or STILE_ADDRS if nothing gives the addresses. Other STILE_ variables are ignored, with a warning to the
// [Logger] if the name looks misspelt.
func DialEnv(ctx context.Context, opts ...Option) (*Client, error) {
	cfg := newConfig(opts)
	misspelt := checkMisspeltAddrs(os.Environ())
	if misspelt == nil {
		warnOfMisspelt(cfg.logQueue, os.Environ())
	}
	addrs, err := cfg.readEnv(os.LookupEnv)
	cfg.err = cmp.Or(cfg.err, misspelt, err)
	return dialWith(ctx, addrs, cfg)
}

// readEnv sets what the options have left open, and returns the addresses.
func (c *config) readEnv(lookUp func(name string) (string, bool)) (addrs string, err error) {
	e := environment{lookUp: lookUp}
	c.url = e.url()
	addrs = e.addrs(c.url)
	e.refuse("STILE_SECRET", "put the secret into a file, and name that in STILE_SECRET_FILE")
	if !c.named {
		e.apply(c, "STILE_NAME", Name)
	}
	if !c.retryUnreachable {
		e.apply(c, "STILE_RETRY_FOR", retryForText)
	}
	if c.credentials == nil && c.secret == "" && c.secretFile == "" {
		e.apply(c, "STILE_SECRET_FILE", SecretFile)
	}
	if c.credentials == nil && c.tls == nil {
		c.tlsFiles = e.tlsFiles()
	}
	c.plaintext = c.plaintext || e.isOn("STILE_PLAINTEXT")
	return addrs, e.err
}

// environment reads variables, and keeps the first error.
type environment struct {
	lookUp func(name string) (string, bool)
	err    error
}

func (e *environment) check(name string, err error) {
	if err != nil && e.err == nil {
		e.err = fmt.Errorf("%w: %s: %s", ErrInvalid, name, strings.TrimPrefix(err.Error(), ErrInvalid.Error()+": "))
	}
}

func (e *environment) refuse(name, advice string) {
	if value, _ := e.lookUp(name); value != "" {
		e.check(name, errors.New("there is no such setting: "+advice))
	}
}

// get returns "" for a variable that is not set.
func (e *environment) get(name string) string {
	value, set := e.lookUp(name)
	if set && strings.TrimSpace(value) == "" {
		e.check(name, errors.New("it is set without a value: give one, or unset it"))
		return ""
	}
	return value
}

func (e *environment) isOn(name string) bool {
	value := e.get(name)
	switch strings.ToLower(value) {
	case "true", "1", "yes", "on":
		return true
	case "false", "0", "no", "off", "":
	default:
		e.check(name, fmt.Errorf("%s is neither true nor false: write true, 1, yes, on, false, 0, no or off", quoted(value)))
	}
	return false
}

func (e *environment) apply(c *config, name string, option func(string) Option) {
	if value := e.get(name); value != "" && c.err == nil {
		option(value)(c)
		e.check(name, c.err)
		c.err = nil
	}
}

func retryForText(text string) Option {
	d, err := time.ParseDuration(text)
	if err == nil {
		return RetryFor(d)
	}
	return func(c *config) {
		c.err = fmt.Errorf("%s is not a duration: give a number with a unit, like 500ms, 10s or 1m30s", quoted(text))
	}
}

// tlsFiles are the TLS settings of the environment.
type tlsFiles struct{ ca, cert, key string }

// tlsFiles returns nil for no TLS.
func (e *environment) tlsFiles() *tlsFiles {
	f := tlsFiles{e.get("STILE_TLS_CA"), e.get("STILE_TLS_CERT"), e.get("STILE_TLS_KEY")}
	if !e.isOn("STILE_TLS") && f == (tlsFiles{}) {
		return nil
	}
	if _, err := f.read(); err != nil && e.err == nil {
		e.err = fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return &f
}

func (f *tlsFiles) read() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.ca != "" {
		pool, err := ReadCAFile(f.ca)
		if err != nil {
			return nil, fmt.Errorf("STILE_TLS_CA: %w", err)
		}
		cfg.RootCAs = pool
	}
	if (f.cert == "") != (f.key == "") {
		return nil, errors.New("STILE_TLS_CERT and STILE_TLS_KEY go together: set both, or neither")
	}
	if f.cert != "" {
		pair, err := ReadKeyPair(f.cert, f.key)
		if err != nil {
			return nil, fmt.Errorf("STILE_TLS_CERT %s, STILE_TLS_KEY %s: %w", shownPath(f.cert), shownPath(f.key), err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

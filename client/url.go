package client

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/protocol"
)

// The limits of SPEC.md 13.36.
const (
	urlTop       = 64 << 10
	urlAddrsTop  = 64
	urlCAsTop    = 2
	aroundURL    = " \t\r\n"
	schemeTLS    = "stiles://"
	schemeNonTLS = "stile://"
)

// maxHostInURL is not in the expression, which would then take a millisecond to compile at each start of a program.
const maxHostInURL = 255

var (
	addressInURL = regexp.MustCompile(`^(\[[^\]]+\]|[\w.-]+)(:[1-9][0-9]*)?$`)
	caInURL      = regexp.MustCompile(`^[\w-]+={0,2}$`)
)

// URL has the parts of stiles://SECRET@HOST,HOST?ca=CA, for tools such as stile. Other programs
// don't need it, because [Dial] and [DialEnv] take a URL as text. Printing it shows no secret.
type URL struct {
	Addrs    []string // each is host:port
	TLS      bool     // the scheme is stiles
	Variable string   // the environment variable that gave the URL, or ""
	File     string   // the file that has the URL, or ""

	cas     *x509.CertPool                // nil for those of the system
	secrets func() (client, admin string) // a function, because no printer can look into one
}

// IsURL reports whether a text counts as a URL. It may have a secret then, so don't show it.
func IsURL(text string) bool { return strings.Contains(text, "@") || hasScheme(text) }

func hasScheme(text string) bool {
	_, _, found := cutScheme(strings.TrimLeft(text, aroundURL))
	return found
}

func cutScheme(text string) (rest string, isTLS, found bool) {
	for _, scheme := range []string{schemeTLS, schemeNonTLS} {
		if len(text) >= len(scheme) && strings.EqualFold(text[:len(scheme)], scheme) {
			return text[len(scheme):], scheme == schemeTLS, true
		}
	}
	return "", false, false
}

// quoted returns a user's text for an error, unless it counts as a URL.
func quoted(text string) string {
	if IsURL(text) {
		return "(a text that looks like a URL)"
	}
	return fmt.Sprintf("%q", text)
}

// Secrets returns the secret for the client port, and an operator's secret for the admin port. Either may be "".
func (u *URL) Secrets() (client, admin string) {
	if u.secrets == nil {
		return "", ""
	}
	return u.secrets()
}

// Has reports whether each address of a list with commas is an address of the URL.
func (u *URL) Has(addrs string) bool { return isSubset(addrs, strings.Join(u.Addrs, ",")) }

// TLSConfig adds the URL's TLS to other settings, which it doesn't change. Their CAs win over those of
// the URL. Nil means no TLS, in the argument and in the result.
func (u *URL) TLSConfig(other *tls.Config) *tls.Config {
	if !u.TLS {
		return other
	}
	cfg := other.Clone()
	if cfg == nil {
		cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if cfg.RootCAs == nil {
		cfg.RootCAs = u.cas
	}
	return cfg
}

// parseURL follows SPEC.md 13.36. Its errors quote nothing, because in a malformed URL any part may be the secret.
func parseURL(text string) (*URL, error) {
	text = strings.Trim(text, aroundURL)
	if len(text) > urlTop {
		return nil, fmt.Errorf("the URL has more than %d KiB: give one URL, and nothing else", urlTop>>10)
	}
	rest, isTLS, found := cutScheme(text)
	if !found {
		return nil, errors.New("the URL must begin with stiles://, or with stile:// for no TLS: write stiles://SECRET@HOST,HOST without quotes")
	}
	u := &URL{TLS: isTLS}
	var err error
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		u.secrets, err = parseURLSecrets(rest[:at])
		if err != nil {
			return nil, err
		}
		rest = rest[at+1:]
	}
	list, query, hasQuery := strings.Cut(rest, "?")
	u.Addrs, err = parseURLAddrs(strings.TrimSuffix(list, "/"))
	if err == nil && hasQuery {
		u.cas, err = parseURLQuery(query, isTLS)
	}
	if err != nil {
		return nil, err
	}
	return u, nil
}

func parseURLSecrets(text string) (func() (client, admin string), error) {
	if strings.Count(text, ":") > 1 {
		return nil, errors.New("the URL has more than two secrets: write a colon in a secret as %3A")
	}
	var secrets [2]string
	for i, escaped := range strings.Split(text, ":") {
		secret, err := url.PathUnescape(escaped)
		if err != nil {
			return nil, errors.New("a secret in the URL has a % without two hex digits: write a percent sign as %25")
		}
		if !utf8.ValidString(secret) || !protocol.ValidSecret([]byte(secret)) {
			return nil, fmt.Errorf("a secret in the URL is invalid: write 1 to %d bytes of UTF-8 without spaces or control characters", protocol.MaxSecret)
		}
		secrets[i] = secret
	}
	return func() (string, string) { return secrets[0], secrets[1] }, nil
}

func parseURLAddrs(list string) (addrs []string, err error) {
	if strings.Count(list, ",") >= urlAddrsTop {
		return nil, fmt.Errorf("the URL has too many addresses: give %d at most", urlAddrsTop)
	}
	var seen []machine.Address
	for i, text := range strings.Split(list, ",") {
		host, _, _ := strings.Cut(text, ":")
		isOnlyDigits := strings.Trim(host, "0123456789") == ""
		address, err := machine.ParseAddress(withPort(text))
		if err != nil || isOnlyDigits || len(host) > maxHostInURL || !addressInURL.MatchString(text) {
			return nil, fmt.Errorf("address %d of the URL is invalid: write HOST, HOST:PORT or [V6]:PORT, with commas and no spaces between the addresses, and a secret before them as SECRET@", i+1)
		}
		if !slices.ContainsFunc(seen, address.IsSame) {
			seen = append(seen, address)
			addrs = append(addrs, address.Text)
		}
	}
	return addrs, nil
}

func parseURLQuery(query string, isTLS bool) (*x509.CertPool, error) {
	list, isCA := strings.CutPrefix(query, "ca=")
	switch {
	case !isCA || strings.Contains(list, "&"):
		return nil, errors.New("the URL has an unknown or repeated parameter: write only ?ca=CA or ?ca=CA,CA")
	case !isTLS:
		return nil, errors.New("the URL has a CA, but stile:// means no TLS: begin it with stiles://")
	case strings.Count(list, ",") >= urlCAsTop:
		return nil, fmt.Errorf("the URL has too many CAs: give %d at most", urlCAsTop)
	}
	pool := x509.NewCertPool()
	for i, text := range strings.Split(list, ",") {
		ca := parseURLCA(text)
		if ca == nil {
			return nil, fmt.Errorf("CA %d of the URL is invalid or cut off: write the whole certificate in DER as base64url, on one line", i+1)
		}
		pool.AddCert(ca)
	}
	return pool, nil
}

// parseURLCA returns nil for an invalid text.
func parseURLCA(text string) *x509.Certificate {
	encoding := base64.RawURLEncoding
	if strings.HasSuffix(text, "=") {
		encoding = base64.URLEncoding
	}
	der, err := encoding.DecodeString(text)
	if err != nil || !caInURL.MatchString(text) { // the decoder skips line ends
		return nil
	}
	ca, _ := x509.ParseCertificate(der) // nil with an error, which could quote the text
	return ca
}

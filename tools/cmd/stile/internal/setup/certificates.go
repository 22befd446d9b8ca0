package setup

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
	"time"
)

const (
	caFile    = "ca.pem" // it has two certificates while the CA is replaced
	caKeyFile = "ca.key"

	caYears   = 10
	certYears = 1
	// clockError lets a machine whose clock is behind accept a new certificate.
	clockError = 24 * time.Hour

	maxCertNames = 100
)

// An authority issues the nodes' certificates.
type authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

func (d *directory) createCA() error {
	key, err := d.createKey(caKeyFile)
	if err != nil {
		return err
	}
	// Every URL carries this certificate, so it is short. Its name tells it from the CA that replaces it.
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "Stile CA " + rand.Text()[:8]},
		NotBefore:             time.Now().Add(-clockError),
		NotAfter:              time.Now().AddDate(caYears, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign,
		IsCA:                  true,
		MaxPathLenZero:        true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	d.write(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	return nil
}

func (d *directory) createKey(file string) (crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	d.write(file, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	return key, nil
}

// readPEM returns the content of all blocks of a file, one after the other.
func (d *directory) readPEM(file string) (der []byte, err error) {
	content, err := d.read(file)
	for block, rest := pem.Decode(textOf(content)); block != nil; block, rest = pem.Decode(rest) {
		der = append(der, block.Bytes...)
	}
	return der, err
}

// textOf drops the byte order mark with which some editors begin a file.
func textOf(content []byte) []byte { return bytes.TrimPrefix(content, []byte("\ufeff")) }

func (d *directory) readKey(file string) (crypto.Signer, error) {
	der, err := d.readPEM(file)
	if err != nil {
		return nil, err
	}
	key, _ := x509.ParsePKCS8PrivateKey(der) // its errors speak of ASN.1
	signer, isKey := key.(crypto.Signer)
	if !isKey {
		return nil, fmt.Errorf("%s has no key that begins with BEGIN PRIVATE KEY: restore it from a backup", d.path(file))
	}
	return signer, nil
}

func (d *directory) readCAs() ([]*x509.Certificate, error) {
	der, err := d.readPEM(caFile)
	if err != nil {
		return nil, err
	}
	certs, err := x509.ParseCertificates(der)
	if err != nil || len(certs) == 0 || len(certs) > 2 {
		return nil, fmt.Errorf("%s must have the CA's certificate, or two while the CA is replaced: restore it from a backup", d.path(caFile))
	}
	return certs, nil
}

func (d *directory) readAuthority() (*authority, error) {
	certs, err := d.readCAs()
	if err != nil {
		return nil, err
	}
	key, err := d.readKey(caKeyFile)
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(certs, func(cert *x509.Certificate) bool { return bytes.Equal(cert.RawSubjectPublicKeyInfo, public) })
	if at < 0 {
		return nil, fmt.Errorf("%s is not the key of %s: restore both from a backup", d.path(caKeyFile), d.path(caFile))
	}
	if time.Now().After(certs[at].NotAfter) {
		return nil, fmt.Errorf("the CA in %s has expired on %s: %s", d.path(caFile), dateOf(certs[at].NotAfter), replaceTheCA)
	}
	return &authority{cert: certs[at], key: key}, nil
}

const replaceTheCA = "replace the CA, as " + manual + "security.md#replace-the-ca describes"

func dateOf(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// issue writes certificates for the keys that the nodes have, and says when they expire.
func (c *cluster) issue(p *plan, nodes []node) error {
	ca, err := c.dir.readAuthority()
	if err != nil {
		return err
	}
	expiry := time.Now().AddDate(certYears, 0, 0)
	advice := "run: stile setup renew " + quote(c.dir.name)
	if expiry.After(ca.cert.NotAfter) {
		expiry = ca.cert.NotAfter
		advice = replaceTheCA + ", because it expires then too."
	}
	for _, n := range nodes {
		key, err := c.dir.readKey(n.file(keyFile))
		if err != nil {
			return err
		}
		der, err := x509.CreateCertificate(rand.Reader, c.templateOf(n, expiry), ca.cert, key.Public(), ca.key)
		if err != nil {
			return err
		}
		c.dir.write(n.file(certFile), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	p.say("The new certificates expire on %s. Before then, %s", dateOf(expiry), advice)
	return nil
}

func (c *cluster) templateOf(n node, expiry time.Time) *x509.Certificate {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: fmt.Sprintf("Stile node %d", n.ID)},
		NotBefore: time.Now().Add(-clockError),
		NotAfter:  expiry,
		KeyUsage:  x509.KeyUsageDigitalSignature,
		// With tls-client-ca, a node shows its certificate to the peers that it dials.
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	for _, host := range append([]string{n.Host}, c.CertNames...) {
		if isIP(host) {
			template.IPAddresses = append(template.IPAddresses, net.ParseIP(host))
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return template
}

func (c *cluster) addCertNames(texts []string) error {
	for _, text := range texts {
		host, err := parseHost(text)
		if err != nil {
			return fmt.Errorf("--cert-name %.80q %w", text, err)
		}
		if !slices.Contains(c.CertNames, host) {
			c.CertNames = append(c.CertNames, host)
		}
		if len(c.CertNames) > maxCertNames {
			return fmt.Errorf("--cert-name: a certificate has at most %d further names", maxCertNames)
		}
	}
	return nil
}

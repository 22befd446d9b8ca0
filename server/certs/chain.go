package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// sentIssuers returns the certificates that follow the node's own in its file.
func sentIssuers(cert *tls.Certificate) []*x509.Certificate {
	var sent []*x509.Certificate
	for _, der := range cert.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err == nil {
			sent = append(sent, c)
		}
	}
	return sent
}

// neededIssuers returns the certificates of the file that lead from the node's own certificate to
// the root that clients trust. roots has the node's own CAs, and may be nil.
func neededIssuers(cert *tls.Certificate, roots *x509.CertPool, now time.Time) []*x509.Certificate {
	sent := sentIssuers(cert)
	if len(sent) == 0 {
		return nil
	}
	// Of several certificates for one CA, clients can use the one that lasts longest.
	slices.SortStableFunc(sent, func(a, b *x509.Certificate) int { return b.NotAfter.Compare(a.NotAfter) })
	var chain []*x509.Certificate
	for last := cert.Leaf; !isIssuedByRoot(last, roots, now); last = chain[len(chain)-1] {
		i := slices.IndexFunc(sent, func(issuer *x509.Certificate) bool { return hasIssued(issuer, last) })
		if i < 0 || isSelfIssued(last) {
			return withoutLeftovers(chain, cert.Leaf, now)
		}
		chain = append(chain, sent[i])
		sent = slices.Delete(sent, i, i+1)
	}
	return chain
}

// withoutLeftovers cuts a chain whose root is unknown at a certificate that has already expired, because that is
// most likely a cross-signed copy of the root. The leaf's own issuer stays, unless it has never been valid for the leaf.
func withoutLeftovers(chain []*x509.Certificate, leaf *x509.Certificate, now time.Time) []*x509.Certificate {
	for i, c := range chain {
		hasServedLeaf := i == 0 && c.NotAfter.After(leaf.NotBefore)
		if now.After(c.NotAfter) && !hasServedLeaf {
			return chain[:i]
		}
	}
	return chain
}

// isIssuedByRoot reports whether a root of the node or of the system has issued c. An intermediate CA in the
// node's CA files does not count, because clients may have only the root.
func isIssuedByRoot(c *x509.Certificate, roots *x509.CertPool, now time.Time) bool {
	opts := x509.VerifyOptions{CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	if now.After(c.NotAfter) {
		opts.CurrentTime = c.NotAfter
	}
	endsAtRoot := func(chain []*x509.Certificate) bool { return len(chain) <= 2 && isSelfIssued(chain[len(chain)-1]) }
	return slices.ContainsFunc([]*x509.CertPool{roots, nil}, func(pool *x509.CertPool) bool {
		opts.Roots = pool
		chains, err := c.Verify(opts)
		return err == nil && slices.ContainsFunc(chains, endsAtRoot)
	})
}

func hasIssued(issuer, c *x509.Certificate) bool {
	return bytes.Equal(issuer.RawSubject, c.RawIssuer) && c.CheckSignatureFrom(issuer) == nil
}

func isSelfIssued(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) }

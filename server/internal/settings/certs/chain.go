package certs

import (
	"bytes"
	"cmp"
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
	sortByPreference(sent, roots, now)
	var chain []*x509.Certificate
	for last := cert.Leaf; !leadsToRoot(last, nil, roots, now); last = chain[len(chain)-1] {
		i := slices.IndexFunc(sent, func(issuer *x509.Certificate) bool { return hasIssued(issuer, last) })
		if i < 0 || isSelfIssued(last) {
			return withoutLeftovers(chain, now)
		}
		chain = append(chain, sent[i])
		sent = slices.Delete(sent, i, i+1)
	}
	return chain
}

// sortByPreference decides among several certificates for one CA. Clients need one that leads to a root that
// they trust, and that is valid already. Of these they can use the one that lasts longest.
func sortByPreference(sent []*x509.Certificate, roots *x509.CertPool, now time.Time) {
	via := x509.NewCertPool()
	for _, c := range sent {
		via.AddCert(c)
	}
	flaws := map[*x509.Certificate]int{}
	for _, c := range sent {
		if !leadsToRoot(c, via, roots, now) {
			flaws[c]++
		}
		if now.Before(c.NotBefore) {
			flaws[c]++
		}
	}
	slices.SortStableFunc(sent, func(a, b *x509.Certificate) int {
		return cmp.Or(flaws[a]-flaws[b], b.NotAfter.Compare(a.NotAfter))
	})
}

// withoutLeftovers cuts a chain whose root is unknown at a certificate that has already expired, because that is
// most likely a cross-signed copy of the root. The leaf's own issuer stays.
func withoutLeftovers(chain []*x509.Certificate, now time.Time) []*x509.Certificate {
	for i, c := range chain {
		if i > 0 && now.After(c.NotAfter) {
			return chain[:i]
		}
	}
	return chain
}

// leadsToRoot reports whether a root of the node or of the system has issued c, itself or through the CAs in via,
// which may be nil. An intermediate CA in the node's CA files does not count, because clients may have only the root.
func leadsToRoot(c *x509.Certificate, via, roots *x509.CertPool, now time.Time) bool {
	opts := x509.VerifyOptions{Intermediates: via, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	if now.After(c.NotAfter) {
		opts.CurrentTime = c.NotAfter
	}
	endsAtRoot := func(chain []*x509.Certificate) bool {
		// The verifier of macOS or Windows may fetch a missing intermediate CA, which other clients don't.
		return (via != nil || len(chain) <= 2) && isSelfIssued(chain[len(chain)-1])
	}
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

package httplocks

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

// authorize checks the bearer token, and keeps it for the active node.
func (c *call) authorize(client net.Addr) *problem {
	if c.r.TLS != nil && c.isRevoked(c.r.TLS.VerifiedChains) { // CloseRevoked has come before the first request
		c.w.Header().Set("Connection", "close")
		return problemOf(protocol.CodeUnauthorized, "the CA of the caller's certificate was removed: connect with a certificate from a CA in the node's --tls-client-ca")
	}
	if !c.cfg.Node.NeedsSecret() {
		return nil
	}
	scheme, secret, _ := strings.Cut(c.r.Header.Get("Authorization"), " ")
	if secret = strings.TrimSpace(secret); !strings.EqualFold(scheme, "Bearer") {
		secret = ""
	}
	var cert *x509.Certificate
	if c.r.TLS != nil && len(c.r.TLS.VerifiedChains) > 0 {
		cert = c.r.TLS.VerifiedChains[0][0]
	}
	passOn, barred := c.cfg.Node.Authorize(client, secret, cert)
	if barred {
		c.w.Header().Set("Connection", "close")
	}
	switch {
	case passOn != "":
		c.caller.secret = passOn
		if secret == "" {
			c.byCertificate = &certified{client, cert}
		}
		return nil
	case secret == "":
		return problemOf(protocol.CodeUnauthorized, "this node asks for the clients' secret: send the header Authorization: Bearer SECRET")
	}
	return problemOf(protocol.CodeUnauthorized, "the secret is wrong: send that of your account, or without accounts the one in the node's --secret-file")
}

// certified is a caller that has its account by a certificate.
type certified struct {
	client net.Addr
	cert   *x509.Certificate
}

var errRevoked = errors.New("the caller's certificate no longer names its account")

// watchCertificate ends a wait when the certificate is taken from the caller's account. The active node can't
// do that, as it has only this node's word for the account.
func (c *call) watchCertificate(ctx context.Context, end context.CancelCauseFunc) {
	for {
		reloaded := c.cfg.Node.Reloaded()
		passOn, _ := c.cfg.Node.Authorize(c.byCertificate.client, "", c.byCertificate.cert)
		if passOn != c.caller.secret {
			end(errRevoked)
			return
		}
		select {
		case <-reloaded:
		case <-ctx.Done():
			return
		}
	}
}

// unlessRevoked returns the problem of a request that has waited with this context.
func unlessRevoked(ctx context.Context, p *problem) *problem {
	if p == nil || !errors.Is(context.Cause(ctx), errRevoked) {
		return p
	}
	return problemOf(protocol.CodeUnauthorized, errRevoked.Error()+": see --accounts-file")
}

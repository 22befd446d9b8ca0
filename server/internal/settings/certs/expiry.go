package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// Expiry is when a certificate that this node needs expires.
type Expiry struct {
	Which string // Node, Chain or Authority
	Flag  string // the setting with the file
	File  string
	At    time.Time
	// NoClientsFrom is the time from which no client can connect: for Node the same as At, for
	// Authority when the last one in --tls-client-ca expires. Zero: clients need no certificate,
	// or the certificate is of the Chain, which some clients may do without.
	NoClientsFrom time.Time
	// Lifetime is the whole time for which the certificate is valid; 0 if that is unknown.
	Lifetime time.Duration
	// Subject names the certificate of a CA.
	Subject string
}

// The certificates that an Expiry can be of.
const (
	// Node is this node's own certificate.
	Node = "node"
	// Chain is the first to expire of the CA certificates that this node sends, and that clients need.
	Chain = "chain"
	// Authority is one that this node trusts: the one that expires first.
	Authority = "authority"
)

// clientCA is the setting with the authorities for the certificates of clients.
const clientCA = "--tls-client-ca"

const (
	// There are warnings in the last 1/lastPart of a certificate's lifetime, but for expiresSoon at most.
	// That leaves time for an issuer that renews after two thirds. The alert rules have the same numbers.
	lastPart    = 5
	expiresSoon = 14 * 24 * time.Hour
	// checkEvery is how often the certificates are checked, and logEvery how often each warning is
	// logged.
	checkEvery = 5 * time.Second
	logEvery   = 24 * time.Hour
)

// Problem describes the problem and what to do; empty: there is none yet.
func (e Expiry) Problem(now time.Time) string {
	at := e.At.UTC().Format(time.RFC3339)
	switch soon := e.At.Sub(now) < e.warningPeriod(); {
	case !soon:
		return ""
	case e.Which == Node && e.expired(now):
		return fmt.Sprintf("the certificate in %s expired at %s: clients and peers refuse new connections; replace the file", e.File, at)
	case e.Which == Node:
		return fmt.Sprintf("the certificate in %s expires at %s: replace the file", e.File, at)
	case e.Which == Chain && e.expired(now):
		return fmt.Sprintf("the CA certificate %q in %s expired at %s: clients and peers that need it refuse new connections; %s", e.Subject, e.File, at, renewChain)
	case e.Which == Chain:
		return fmt.Sprintf("the CA certificate %q in %s expires at %s: %s", e.Subject, e.File, at, renewChain)
	case e.NoClients(now):
		return fmt.Sprintf("all authorities in --tls-client-ca have expired, the last at %s: no client can connect; add a new one to the file", e.NoClientsFrom.UTC().Format(time.RFC3339))
	case e.expired(now):
		return fmt.Sprintf("an authority in %s (%s) expired at %s: its certificates are refused; replace or remove it%s", e.File, e.Flag, at, e.named())
	}
	return fmt.Sprintf("an authority in %s (%s) expires at %s: add its successor to the file, then replace the certificates that it has issued%s", e.File, e.Flag, at, e.named())
}

const renewChain = "replace the file with a renewed chain, or remove this certificate if no client needs it"

// named tells an authority from the others in its file.
func (e Expiry) named() string {
	if e.Subject == "" {
		return ""
	}
	return fmt.Sprintf(" (the authority is %q)", e.Subject)
}

// warningPeriod is how long before the certificate expires there are warnings.
func (e Expiry) warningPeriod() time.Duration {
	if e.Lifetime <= 0 {
		return expiresSoon
	}
	return min(e.Lifetime/lastPart, expiresSoon)
}

func lifetimeOf(c *x509.Certificate) time.Duration { return c.NotAfter.Sub(c.NotBefore) }

func (e Expiry) expired(now time.Time) bool { return now.After(e.At) }

// NoClients reports whether no client can connect any more.
func (e Expiry) NoClients(now time.Time) bool {
	return !e.NoClientsFrom.IsZero() && now.After(e.NoClientsFrom)
}

// Expiries are those of the files as of the latest Reload, the node's own certificate first.
func (c *Certs) Expiries() []Expiry { return c.now.Load().expiries }

// addChainExpiry adds the expiry of the issuer that expires first, if there is an issuer.
//
// A short-lived issuer is rotated by a program, which may go on signing with it in its warning period. If such an
// issuer outlasts the leaf, then the leaf's renewal brings its successor, or the leaf's own warning comes in time.
func addChainExpiry(expiries []Expiry, file string, leaf *x509.Certificate, issuers []*x509.Certificate) []Expiry {
	issuers = slices.DeleteFunc(issuers, func(c *x509.Certificate) bool {
		isShortLived := lifetimeOf(c) < lastPart*expiresSoon
		return isShortLived && !c.NotAfter.Before(leaf.NotAfter)
	})
	if len(issuers) == 0 {
		return expiries
	}
	first := slices.MinFunc(issuers, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return append(expiries, Expiry{Which: Chain, Flag: "--tls-cert", File: file, At: first.NotAfter, Lifetime: lifetimeOf(first), Subject: first.Subject.String()})
}

// addFirstExpiry adds the expiry of the authority that expires first. Those that have expired
// before are ignored, unless there are no others.
func addFirstExpiry(expiries []Expiry, flag, file string, authorities []*x509.Certificate, now time.Time) []Expiry {
	first := Expiry{Which: Authority, Flag: flag, File: file}
	for _, a := range authorities {
		switch e := a.NotAfter; {
		case first.At.IsZero(), first.expired(now) && e.After(first.At), now.Before(e) && e.Before(first.At):
			first.At, first.Lifetime, first.Subject = e, lifetimeOf(a), a.Subject.String()
		}
	}
	if flag == clientCA {
		first.NoClientsFrom = slices.MaxFunc(authorities, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
	}
	for i, e := range expiries {
		if e.Which == Authority {
			if first.At.Before(e.At) {
				first.NoClientsFrom = e.NoClientsFrom // from --tls-client-ca, which was read before
				expiries[i] = first
			}
			return expiries
		}
	}
	return append(expiries, first)
}

// Watch logs certificates that expire, until ctx ends: a warning each day near the end of their lifetime,
// and an error each day afterwards.
func (c *Certs) Watch(ctx context.Context, log *slog.Logger) {
	logged := map[string]time.Time{}
	for {
		now := time.Now()
		for _, e := range c.Expiries() {
			problem, level := e.Problem(now), slog.LevelWarn
			if problem == "" || now.Sub(logged[problem]) < logEvery {
				continue
			}
			if e.expired(now) {
				level = slog.LevelError
			}
			logged[problem] = now
			log.Log(ctx, level, problem)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(checkEvery):
		}
	}
}

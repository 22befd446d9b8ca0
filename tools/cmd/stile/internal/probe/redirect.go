package probe

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/stile-lock/stile/protocol"
)

var (
	errUnspecified     = errors.New("it is the unspecified address")
	errForeignLoopback = errors.New("it is a loopback address of another machine")
	errDoesNotServe    = errors.New("that node does not serve")
)

// A RedirectError is a redirect that leads a client to no node that serves.
type RedirectError struct {
	To    string
	Cause error
}

func (e *RedirectError) Error() string {
	return fmt.Sprintf("redirects to %s, but a client can't use that redirect: %v", e.To, e.Cause)
}

func (e *RedirectError) Unwrap() error { return e.Cause }

// secretFor returns the secret that a client would send to an address (SPEC.md 13.9).
func (s *Settings) secretFor(addr string) string {
	if s.TLS == nil && !slices.ContainsFunc(s.Addrs, sameAs(addr)) {
		return ""
	}
	return s.Secret
}

// followRedirects tries the addresses that only redirects name, and sets Err in each target whose redirect is useless.
// A second redirect in a row is not followed, because it shows a failover, and the next round comes after that.
func (r *round) followRedirects(ctx context.Context) {
	for _, from := range r.listed {
		for _, to := range from.Redirects {
			cause := r.follow(ctx, from, to)
			if cause != nil && from.Err == nil {
				from.Err = &RedirectError{To: to, Cause: cause}
			}
		}
	}
}

// follow returns why a client would not be served after the redirect.
func (r *round) follow(ctx context.Context, from *Target, to string) error {
	if r.isListedOtherwise(to) {
		return nil
	}
	ip, _ := netip.ParseAddr(hostOf(canonical(to))) // a name leaves it invalid
	if ip.IsUnspecified() {
		return errUnspecified
	}
	if isLoopback(to) && !from.IsLocal {
		return errForeignLoopback
	}
	targets := targetsAt(r.all(), to)
	if len(targets) == 0 {
		unlisted := &Target{Addr: to}
		unlisted.try(ctx, r.settings, r.key, 1)
		r.unlisted = append(r.unlisted, unlisted)
		targets = []*Target{unlisted}
	}
	if slices.ContainsFunc(targets, func(t *Target) bool { return t.Serves }) {
		return nil
	}
	err := targets[0].Err
	_, isRedirect := errors.AsType[*RedirectError](err)
	switch {
	case err == nil || isRedirect:
		return errDoesNotServe
	case hasCode(err, protocol.CodeUnauthorized) && r.settings.secretFor(to) != r.settings.Secret:
		return withheld{err}
	}
	return err
}

// withheld is a refusal of a hello from which a client would withhold its secret.
type withheld struct{ refusal error }

func (w withheld) Error() string {
	return "without TLS, the secret is sent only to addresses that the client was given"
}

func (w withheld) Unwrap() error { return w.refusal }

// isListedOtherwise reports whether every connection to some listed address is served by the node, as behind a mapping
// of ports. A client then needs no redirect, because it asks its other addresses too (SPEC.md 13.7).
func (r *round) isListedOtherwise(node string) bool {
	redirects := func(t *Target) bool { return len(t.Redirects) > 0 }
	return slices.ContainsFunc(r.listed, func(t *Target) bool {
		isTheNode := t.Serves && slices.ContainsFunc(t.Nodes, sameAs(node))
		return isTheNode && !slices.ContainsFunc(targetsAt(r.listed, t.Addr), redirects)
	})
}

func targetsAt(targets []*Target, addr string) []*Target {
	isSame := sameAs(addr)
	return slices.DeleteFunc(slices.Clone(targets), func(t *Target) bool { return !isSame(t.Addr) })
}

func isLoopback(addr string) bool {
	host := hostOf(canonical(addr))
	ip, err := netip.ParseAddr(host)
	if err == nil {
		return ip.IsLoopback()
	}
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

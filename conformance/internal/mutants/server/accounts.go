package server

import (
	"strings"

	"github.com/stile-lock/stile/protocol"
)

// The settings of the one account: those that the suite asks for.
const (
	accountKeys    = "conformance/account/"
	accountWatch   = "conformance/watched/"
	accountMaxHeld = 3
)

var hasAccount = Config{Secret: "open-sesame", Account: "secret-of-the-account"}

// The bugs of the profile accounts.
var (
	bugAccountHasNoKeys = add(Mutant{Name: "account-has-no-keys", Clause: "10.5", On: hasAccount, // all keys are forbidden
		Fails: []string{"S-10.5-own-keys"}})
	bugAcquiresAnyKey = add(Mutant{Name: "acquires-any-key", Clause: "10.5", On: hasAccount, // A is not checked
		Fails: []string{"S-10.5-forbidden/acquire"}})
	bugTokenIsARight = add(Mutant{Name: "token-is-a-right", Clause: "10.5", On: hasAccount, // R is allowed with the right token
		Fails: []string{"S-10.5-forbidden/release"}})
	bugKeepsAnyKey = add(Mutant{Name: "keeps-any-key", Clause: "10.5", On: hasAccount, // K takes effect before it is refused
		Fails: []string{"S-10.5-forbidden-keep"}})
	bugNonceIsARight = add(Mutant{Name: "nonce-is-a-right", Clause: "10.5", On: hasAccount, // A is allowed with the nonce of the grant
		Fails: []string{"S-10.5-forbidden-nonce/acquire"}})
	bugCancelsAnyKey = add(Mutant{Name: "cancels-any-key", Clause: "10.5", On: hasAccount, // C is not checked
		Fails: []string{"S-10.5-forbidden-nonce/cancel"}})
	bugTellsAnyHolder = add(Mutant{Name: "tells-any-holder", Clause: "10.5", On: hasAccount, // W is not checked
		Fails: []string{"S-10.5-forbidden-value/who"}})
	bugFinishesAnyKey = add(Mutant{Name: "finishes-any-key", Clause: "10.5", On: hasAccount, // F is not checked
		Fails: []string{"S-10.5-forbidden-value/finish"}})
	bugLoosePrefix = add(Mutant{Name: "loose-prefix", Clause: "10.5", On: hasAccount, // the slash of a prefix is ignored
		Fails: []string{"S-10.5-similar-prefix"}})
	bugRefusalTellsHeld = add(Mutant{Name: "refusal-tells-held", Clause: "10.5", On: hasAccount, // the text of a refusal says that the key is held
		Fails: []string{"S-10.5-tells-nothing/acquire"}})
	bugNotHeldFirst = add(Mutant{Name: "not-held-first", Clause: "10.5", On: hasAccount, // R of a free key gets not-held before the rights are checked
		Fails: []string{"S-10.5-tells-nothing/release"}})
	bugNoWatching = add(Mutant{Name: "no-watching", Clause: "10.5", On: hasAccount, // the prefixes for W are ignored
		Fails: []string{"S-10.5-watch"}})
	bugWatchersLock = add(Mutant{Name: "watchers-lock", Clause: "10.5", On: hasAccount, // a prefix for W allows everything
		Fails: []string{"S-10.5-watch-only/acquire"}})
	bugWatchersRelease = add(Mutant{Name: "watchers-release", Clause: "10.5", On: hasAccount, // a prefix for W allows R
		Fails: []string{"S-10.5-watch-only/release"}})
	bugNoQuota = add(Mutant{Name: "no-quota", Clause: "10.5", On: hasAccount, // max-held is ignored
		Fails: []string{"S-10.5-over-quota"}})
	bugQuotaStopsKeeps = add(Mutant{Name: "quota-stops-keeps", Clause: "10.5", On: hasAccount, // K is refused at the quota
		Fails: []string{"S-10.5-over-quota"}})
	bugQuotaStopsReleases = add(Mutant{Name: "quota-stops-releases", Clause: "10.5", On: hasAccount, // R is refused at the quota
		Fails: []string{"S-10.5-over-quota"}})
	bugQuotaStopsOthers = add(Mutant{Name: "quota-stops-others", Clause: "10.5", On: hasAccount, // the quota refuses clients without the account too
		Fails: []string{"S-10.5-over-quota"}})
)

// forbids refuses a request for which the account has no right (SPEC.md 10.5).
func (s *Server) forbids(k *key, req *request, r *protocol.Request) bool {
	if !req.c.account || s.allows(k, r) {
		return false
	}
	code, text := protocol.CodeForbidden, "no right to "+k.name
	switch {
	case s.bug == bugRefusalTellsHeld && r.Op == 'A' && k.held != nil:
		text += ", which is held"
	case s.bug == bugNotHeldFirst && r.Op == 'R' && k.held == nil:
		code = protocol.CodeNotHeld
	case s.bug == bugKeepsAnyKey && r.Op == 'K' && s.living(k, r.Token):
		s.lease(k, k.held, r.Lease)
	}
	req.end(protocol.AppendError(nil, r.Op, r.Key, code, text))
	return true
}

func (s *Server) allows(k *key, r *protocol.Request) bool {
	own, watched := strings.HasPrefix(k.name, accountKeys), strings.HasPrefix(k.name, accountWatch)
	extra := false
	switch s.bug {
	case bugAccountHasNoKeys:
		own = false
	case bugLoosePrefix:
		own = strings.HasPrefix(k.name, strings.TrimSuffix(accountKeys, "/"))
	case bugNoWatching:
		watched = false
	case bugAcquiresAnyKey:
		extra = r.Op == 'A'
	case bugTokenIsARight:
		extra = r.Op == 'R' && s.living(k, r.Token)
	case bugNonceIsARight:
		extra = r.Op == 'A' && k.nonces[string(r.Nonce)] != nil
	case bugCancelsAnyKey:
		extra = r.Op == 'C'
	case bugTellsAnyHolder:
		extra = r.Op == 'W'
	case bugFinishesAnyKey:
		extra = r.Op == 'F'
	case bugWatchersLock:
		extra = watched
	case bugWatchersRelease:
		extra = watched && r.Op == 'R'
	}
	return own || watched && r.Op == 'W' || extra
}

// overQuota reports whether the account's quota refuses the request.
func (s *Server) overQuota(k *key, req *request, r *protocol.Request) bool {
	counts := r.Op == 'A' && k.nonces[string(r.Nonce)] == nil && s.bug != bugNoQuota ||
		r.Op == 'K' && s.bug == bugQuotaStopsKeeps || r.Op == 'R' && s.bug == bugQuotaStopsReleases
	if !counts || !req.c.account && s.bug != bugQuotaStopsOthers {
		return false
	}
	return s.count(func(g *grant) bool { return g.from != nil && g.from.req != nil && g.from.req.c.account }) >= accountMaxHeld
}

package admin

import (
	"net/http"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/serving/node"
)

// scope is what a request may see: the keys of an account, or without one everything.
type scope struct{ account *accounts.Account }

type scopeKey struct{}

func scopeOf(r *http.Request) scope {
	s, _ := r.Context().Value(scopeKey{}).(scope)
	return s
}

// scoped serves the secret of an account with h, which must keep to scopeOf. Other requests pass guard.
func (s *Server) scoped(guard func(http.HandlerFunc) http.Handler, h http.HandlerFunc) http.Handler {
	others := guard(h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a := s.accountOf(r); a != nil {
			s.serveAccount(w, r, a, h)
		} else {
			others.ServeHTTP(w, r)
		}
	})
}

// unscoped refuses the secret of an account.
func (s *Server) unscoped(guard func(http.HandlerFunc) http.Handler, h http.HandlerFunc) http.Handler {
	return s.scoped(guard, func(w http.ResponseWriter, r *http.Request) {
		if a := scopeOf(r).account; a != nil {
			fail(w, http.StatusForbidden, "forbidden", "this is the secret of account "+a.Name+", which only shows and breaks its own locks: send the admin secret")
		} else {
			h(w, r)
		}
	})
}

func (s *Server) accountOf(r *http.Request) *accounts.Account {
	if given, ok := secretOf(r); ok {
		return s.cfg.Accounts.BySecret([]byte(given))
	}
	return nil
}

func (s scope) shows(key []byte) bool {
	return s.account == nil || s.account.Rules().Allows(key, false)
}

// filter is shows, or nil if that is always true.
func (s scope) filter() func(key []byte) bool {
	if s.account == nil {
		return nil
	}
	return s.shows
}

func (s scope) viewer(wait bool) node.Viewer {
	if s.account == nil {
		return node.Viewer{Wait: wait}
	}
	return node.Viewer{Account: s.account.Name, Wait: wait}
}

// state replaces what tells of the locks and clients of others.
func (s scope) state(st state) state {
	if a := s.account; a != nil {
		st.Account = a.Name
		st.Held = int(a.Held.Load())
		st.Waiting = int(a.Waiting.Load())
		st.Connections = int(a.Connections.Load())
		st.Watching = 0
		st.Counts = countsOf(new(node.Counts))
		st.HiddenProblems = len(st.Problems)
		st.Problems = []string{}
	}
	return st
}

func (s scope) changes(all []change) []change {
	return slices.DeleteFunc(slices.Clone(all), func(c change) bool { return c.Kind == node.EventBreak && !s.shows(c.bytes()) })
}

func (s scope) entries(all []entry) []entry {
	return slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return !s.shows(e.bytes()) })
}

// accountMetrics are the values of the metrics with the label account.
type accountMetrics struct {
	held, waiting, connections, grants, waited, refusals, quotas map[string]float64
}

func metricsOfAccounts(all []node.AccountUse) (m accountMetrics) {
	for _, values := range []*map[string]float64{&m.held, &m.waiting, &m.connections, &m.grants, &m.waited, &m.refusals, &m.quotas} {
		*values = map[string]float64{}
	}
	for _, a := range all {
		use := func(values map[string]float64, quota string, used, most int64) {
			if values[a.Name] = float64(used); most > 0 {
				m.quotas[a.Name+", "+quota] = float64(used) / float64(most)
			}
		}
		use(m.held, "max-held", a.Held.Load(), a.Rules.MaxHeld)
		use(m.waiting, "max-waiting", a.Waiting.Load(), a.Rules.MaxWaiting)
		use(m.connections, "max-connections", a.Connections.Load(), a.Rules.MaxConnections)
		m.grants[a.Name], m.waited[a.Name] = float64(a.Grants), a.Waited.Seconds()
		m.refusals[a.Name+", forbidden"], m.refusals[a.Name+", over-quota"] = float64(a.Forbidden.Load()), float64(a.OverQuota.Load())
	}
	return m
}

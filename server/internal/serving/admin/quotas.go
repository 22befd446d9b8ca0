package admin

import (
	"net/http"
	"net/url"

	"github.com/stile-lock/stile/server/internal/core/accounts"
)

// accountState is an account with its quotas. A quota that is not set is left out.
type accountState struct {
	Name           string  `json:"name"`
	Held           int64   `json:"held"`
	MaxHeld        int64   `json:"max_held,omitempty"`
	Waiting        int64   `json:"waiting"`
	MaxWaiting     int64   `json:"max_waiting,omitempty"`
	Connections    int64   `json:"connections"` // to this node
	MaxConnections int64   `json:"max_connections,omitempty"`
	MaxLease       float64 `json:"max_lease_s,omitempty"`
	MaxHold        float64 `json:"max_hold_s,omitempty"`
	Problem        string  `json:"problem,omitempty"`
}

// problemForAccount stands for a problem whose text may have paths and the names of other accounts.
const problemForAccount = "the secret file or the certificate of this account is not in force as it is written: the operators see why"

// quotas is GET /accounts.
func (s *Server) quotas(w http.ResponseWriter, r *http.Request) {
	only, ok := s.accountInQuery(w, r)
	if !ok {
		return
	}
	listed := s.cfg.Accounts.All()
	if only != nil {
		listed = []*accounts.Account{only}
	}
	file, all := s.cfg.Accounts.File(), []accountState{}
	for _, a := range listed {
		rules, problem := a.Rules(), file.ProblemOf(a.Name)
		if rules == nil {
			continue // removed
		}
		if problem != "" && scopeOf(r).account != nil {
			problem = problemForAccount
		}
		all = append(all, accountState{
			Name: a.Name, Held: a.Held.Load(), Waiting: a.Waiting.Load(), Connections: a.Connections.Load(),
			MaxHeld: rules.MaxHeld, MaxWaiting: rules.MaxWaiting, MaxConnections: rules.MaxConnections,
			MaxLease: rules.MaxLease.Seconds(), MaxHold: rules.MaxHold.Seconds(), Problem: problem,
		})
	}
	serves, _ := s.cfg.Node.Serving()
	writeJSON(w, http.StatusOK, struct {
		Node     string         `json:"node"`
		Active   bool           `json:"active"` // otherwise held and waiting are those of its copy
		Accounts []accountState `json:"accounts"`
	}{s.cfg.Addr, serves, all})
}

// accountInQuery returns the account that a request is about, nil for all. If ok is false, it has
// responded with an error.
func (s *Server) accountInQuery(w http.ResponseWriter, r *http.Request) (a *accounts.Account, ok bool) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	names, own := values["account"], scopeOf(r).account
	switch {
	case err == nil && len(values) == 0:
		return own, true
	case err != nil || len(values) > 1 || len(names) != 1:
		fail(w, http.StatusBadRequest, "bad-request", "the only parameter is account, with one name")
		return nil, false
	case own != nil && own.Name != names[0]:
		fail(w, http.StatusForbidden, "forbidden", "this is the secret of account "+own.Name+", which shows no other account")
		return nil, false
	}
	a = s.cfg.Accounts.InForce(names[0])
	if a == nil {
		fail(w, http.StatusNotFound, "no-account", "this node has no account with that name: see its accounts file")
	}
	return a, a != nil
}

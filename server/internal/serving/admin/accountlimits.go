package admin

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/system/ratelog"
)

const (
	// maxRequestsOfAccount is how many requests of one account are served at the same time.
	maxRequestsOfAccount = 16
	// loggedBreaks is how many breaks of one account are logged before the rate of the lines is limited.
	loggedBreaks = 20
)

// accountUsage is what the server keeps for an account, so that its requests can't crowd out those of others.
type accountUsage struct {
	requests atomic.Int32
	listing  chan struct{} // has an element from the begin of a listing until the client has read it
	top      top           // guarded by listing
	logBreak ratelog.Line
}

func (s *Server) usageOf(a *accounts.Account) *accountUsage {
	u, known := s.usage.Load(a)
	if !known {
		u, _ = s.usage.LoadOrStore(a, &accountUsage{listing: make(chan struct{}, 1), logBreak: ratelog.Line{Burst: loggedBreaks}})
	}
	return u.(*accountUsage)
}

// serveAccount serves a request of an account, unless that has too many under way.
func (s *Server) serveAccount(w http.ResponseWriter, r *http.Request, a *accounts.Account, h http.HandlerFunc) {
	u := s.usageOf(a)
	defer u.requests.Add(-1)
	if u.requests.Add(1) > maxRequestsOfAccount {
		w.Header().Set("Retry-After", "1")
		fail(w, http.StatusTooManyRequests, "limit", fmt.Sprintf("account %s has %d requests under way at this admin port: try again when one has ended", a.Name, maxRequestsOfAccount))
		return
	}
	h(w, r.WithContext(context.WithValue(r.Context(), scopeKey{}, scope{a})))
}

// turns limit how many requests of a kind read keys at the same time. A channel has an element for each.
type turns struct{ operators, accounts chan struct{} }

func newTurns() turns {
	return turns{operators: make(chan struct{}, maxListings), accounts: make(chan struct{}, 1)}
}

// list runs a request that may read all keys: first scan, and then respond, unless the client has gone. Operators
// have turns of their own. Accounts take turns to scan, and one that reads its response slowly delays only itself.
func (s *Server) list(r *http.Request, kind turns, scan, respond func()) {
	a := scopeOf(r).account
	if a == nil {
		inTurn(r, kind.operators, func() {
			scan()
			respond()
		})
		return
	}
	inTurn(r, s.usageOf(a).listing, func() {
		scanned := inTurn(r, kind.accounts, scan)
		if scanned {
			respond()
		}
	})
}

// inTurn calls f when the channel has a place. It reports false if the client has gone before.
func inTurn(r *http.Request, turns chan struct{}, f func()) bool {
	select {
	case turns <- struct{}{}:
	case <-r.Context().Done():
		return false
	}
	defer func() { <-turns }()
	f()
	return true
}

package admin

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/stile-lock/stile/server/internal/serving/node"
)

// maxOldSecrets is how many connections a response lists.
const maxOldSecrets = 1000

// oldSecrets lists the connections to this node that use an old secret of their account.
type oldSecrets struct {
	Node        string         `json:"node"`
	Total       int            `json:"total"` // also those that are not listed
	Connections []oldSecretUse `json:"connections"`
}

type oldSecretUse struct {
	Account string    `json:"account"`
	Client  string    `json:"client"`
	Addr    string    `json:"addr"`
	Since   time.Time `json:"since"`
	// Accepted: the secret is the second line of the account's file. Otherwise it was removed.
	Accepted bool `json:"accepted"`
}

func (o *oldSecrets) add(u node.OldSecretUse) {
	o.Total++
	if len(o.Connections) < maxOldSecrets {
		o.Connections = append(o.Connections, oldSecretUse{u.Account, u.Client, u.Addr, instant(u.Opened), u.Accepted})
	}
}

// listOldSecrets is GET /old-secrets.
func (s *Server) listOldSecrets(w http.ResponseWriter, r *http.Request) {
	account, ok := s.accountInQuery(w, r)
	if !ok {
		return
	}
	found := oldSecrets{Node: s.cfg.Addr, Connections: []oldSecretUse{}}
	s.cfg.Node.OldSecrets(account, found.add)
	writeJSON(w, http.StatusOK, found)
}

// closeOldSecrets is POST /old-secrets/close. It works in every role, because each node has its own
// connections.
func (s *Server) closeOldSecrets(w http.ResponseWriter, r *http.Request) {
	account, ok := s.accountInQuery(w, r)
	if !ok {
		return
	}
	if account == nil {
		fail(w, http.StatusBadRequest, "bad-request", "name the account whose connections are to be closed: /old-secrets/close?account=NAME")
		return
	}
	closed := oldSecrets{Node: s.cfg.Addr, Connections: []oldSecretUse{}}
	s.cfg.Node.CloseOldSecrets(account, closed.add)
	s.cfg.Log.Info("an operator has closed the connections with an old secret", slog.String("account", account.Name),
		slog.Int("closed", closed.Total), slog.String("asked_by", r.RemoteAddr))
	writeJSON(w, http.StatusOK, closed)
}

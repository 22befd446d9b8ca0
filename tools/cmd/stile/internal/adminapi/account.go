package adminapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// AccountNote says what the nodes leave out for the secret of an account; "" for any other secret.
func AccountNote(nodes []Answer[Status]) string {
	for _, n := range nodes {
		if n.Got != nil && n.Got.Account != "" {
			return "Only account " + shown.Text(n.Got.Account) + " is shown, without rates and the nodes' own problems."
		}
	}
	return ""
}

// AccountState is an account with its quotas. A quota of 0 is none.
type AccountState struct {
	Name           string  `json:"name"`
	Held           int64   `json:"held"`
	MaxHeld        int64   `json:"max_held,omitempty"`
	Waiting        int64   `json:"waiting"`
	MaxWaiting     int64   `json:"max_waiting,omitempty"`
	Connections    int64   `json:"connections"` // to one node
	MaxConnections int64   `json:"max_connections,omitempty"`
	MaxLease       float64 `json:"max_lease_s,omitempty"`
	MaxHold        float64 `json:"max_hold_s,omitempty"`
	Problem        string  `json:"problem,omitempty"`
}

// Accounts is a node's /accounts.
type Accounts struct {
	Node     string         `json:"node"`
	Active   bool           `json:"active"` // the node serves; otherwise the locks are those of its copy
	Accounts []AccountState `json:"accounts"`
}

// Accounts requests an account from one server. The name "" stands for all that the secret shows.
func (c *Client) Accounts(ctx context.Context, addr, name string) (*Accounts, error) {
	all := new(Accounts)
	return all, c.aboutAccount(ctx, http.MethodGet, addr, "/accounts", name, all)
}

// MergeAccounts returns the accounts of the active node, or else of any; nil if no node has answered.
// max-connections is for each node, so an account has the connections of the node with the most.
func MergeAccounts(answers []Answer[Accounts]) *Accounts {
	var best *Accounts
	connections, problems := map[string]int64{}, map[string]string{}
	for _, n := range answers {
		if n.Got == nil {
			continue
		}
		if best == nil || (n.Got.Active && !best.Active) {
			best = n.Got
		}
		for _, a := range n.Got.Accounts {
			connections[a.Name] = max(connections[a.Name], a.Connections)
			if a.Problem != "" && problems[a.Name] == "" {
				problems[a.Name] = n.Got.Node + ": " + a.Problem
			}
		}
	}
	if best == nil {
		return nil
	}
	merged := &Accounts{Node: best.Node, Active: best.Active, Accounts: []AccountState{}}
	for _, a := range best.Accounts {
		a.Connections, a.Problem = connections[a.Name], problems[a.Name]
		merged.Accounts = append(merged.Accounts, a)
	}
	slices.SortFunc(merged.Accounts, func(a, b AccountState) int { return cmp.Compare(a.Name, b.Name) })
	return merged
}

// OldSecrets are the connections to one node that use an old secret of their account.
type OldSecrets struct {
	Node        string         `json:"node"`
	Total       int            `json:"total"` // also those that are not listed
	Connections []OldSecretUse `json:"connections"`
}

// OldSecretUse is one of these connections.
type OldSecretUse struct {
	Account string    `json:"account"`
	Client  string    `json:"client"`
	Addr    string    `json:"addr"`
	Since   time.Time `json:"since"`
	// Accepted: the secret is the second line of the account's file. Otherwise it was removed.
	Accepted bool `json:"accepted"`
}

// OldSecrets requests the connections with an old secret from one server. The account "" stands for
// all that the secret shows.
func (c *Client) OldSecrets(ctx context.Context, addr, account string) (*OldSecrets, error) {
	found := new(OldSecrets)
	return found, c.aboutAccount(ctx, http.MethodGet, addr, "/old-secrets", account, found)
}

// CloseOldSecrets has one server close the connections with an old secret of the account, and returns them.
func (c *Client) CloseOldSecrets(ctx context.Context, addr, account string) (*OldSecrets, error) {
	closed := new(OldSecrets)
	return closed, c.aboutAccount(ctx, http.MethodPost, addr, "/old-secrets/close", account, closed)
}

func (c *Client) aboutAccount(ctx context.Context, method, addr, path, account string, to any) error {
	if account != "" {
		path += "?account=" + url.QueryEscape(account)
	}
	return c.do(ctx, method, addr, path, nil, to)
}

// Unasked returns the client addresses of the peers that the nodes name, and that gave no status.
func Unasked(nodes []Answer[Status]) (addrs []string) {
	seen := map[int]bool{}
	for _, n := range nodes {
		if n.Got != nil {
			seen[n.Got.Cluster.ID] = true
		}
	}
	for _, n := range nodes {
		if n.Got == nil {
			continue
		}
		for _, p := range n.Got.Cluster.Peers {
			if !seen[p.ID] {
				seen[p.ID] = true
				addrs = append(addrs, p.Addr)
			}
		}
	}
	return addrs
}

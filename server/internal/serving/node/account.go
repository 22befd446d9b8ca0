package node

import (
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/admit"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// A connection without an account may do everything. Package admit keeps the others to the keys and
// quotas of theirs (SPEC.md 10.5).

// joinByCertificate is called after the handshake.
func (c *conn) joinByCertificate() {
	a := c.n.cfg.Accounts.ByCertificate(c.certificate())
	if a != nil {
		c.join(a, "")
		c.authorized.Store(true)
	}
}

// join gives the connection an account, which may be nil, and a name.
func (c *conn) join(a *accounts.Account, name string) {
	c.account.Store(a)
	if a == nil {
		c.req.Owner = locktable.NewOwner("", 0, name)
	} else {
		c.req.Owner = locktable.NewOwner(a.Name, a.Number, name)
	}
	c.limits.SetAccount(c.n.now(), a)
}

// explain counts a refusal for the connection's account, and returns its text. The tag is that of the answer.
func (c *conn) explain(code protocol.Code, tag uint64) string {
	a := c.account.Load()
	switch {
	case a != nil && code == protocol.CodeForbidden:
		a.Forbidden.Add(1)
		c.limits.NoteRefusal()
	case a != nil && code == protocol.CodeOverQuota:
		a.OverQuota.Add(1)
		c.limits.NoteRefusal()
	}
	return c.n.admit.Explain(a, code, tag)
}

// enforceAccounts ends the waits that the rules no longer allow, and closes the connections that
// would not get their account again.
func (n *Node) enforceAccounts() {
	n.accountsChanged.fire()
	var t toFlush
	for _, sh := range n.shards {
		n.waitForLoop()
		sh.lock(&t)
		sh.admit.RulesChanged(n.now())
		sh.unlock()
		t.flush()
	}
	n.CloseRevoked()
}

// maxOwners is how many owners of replicated grants are kept for their next grants.
const maxOwners = 16 << 10

// owners keeps a standby from allocating an owner for each grant.
type owners struct {
	admit   *admit.Node
	mu      sync.Mutex
	byLabel map[string]*locktable.Owner
}

// of is locktable.Config.Owner.
func (s *owners) of(label []byte) *locktable.Owner {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.byLabel[string(label)]
	if o == nil {
		if s.byLabel == nil || len(s.byLabel) >= maxOwners {
			s.byLabel = map[string]*locktable.Owner{}
		}
		o = s.admit.OwnerOf(label)
		s.byLabel[string(label)] = o
	}
	return o
}

// AccountUse is the state of an account that the file has.
type AccountUse struct {
	*accounts.Account
	Rules  *accounts.Rules
	Grants uint64 // by this node
	Waited time.Duration
}

// Accounts returns the accounts. It takes the lock of one shard after the other.
func (n *Node) Accounts() []AccountUse {
	var all []AccountUse
	for _, a := range n.accounts.All() {
		all = append(all, AccountUse{Account: a, Rules: a.Rules()})
	}
	for _, sh := range n.shards {
		sh.mu.Lock()
		for number, u := range sh.table.Uses() {
			if number > 0 && number <= len(all) {
				all[number-1].Grants += u.Grants
				all[number-1].Waited += u.Waited
			}
		}
		sh.mu.Unlock()
	}
	return slices.DeleteFunc(all, func(u AccountUse) bool { return u.Rules == nil })
}

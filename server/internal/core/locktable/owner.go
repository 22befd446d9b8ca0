package locktable

import (
	"bytes"
	"net/netip"

	"github.com/stile-lock/stile/protocol"
)

// Owner is who has asked for a grant. It never changes, so all requests of a connection share one.
type Owner struct {
	Account string // "" if there is none
	Client  string // the name in its hello
	Number  int    // of the account on this node; 0 if there is none
	// Addr is that of a caller over HTTP, whose connection is not its own. It is not replicated.
	Addr  netip.Addr
	label []byte
}

// MaxLabel is the greatest length of the Owner of a [Change].
const MaxLabel = 2*protocol.MaxName + 1

// NewOwner returns an owner. Neither name has a space, or more than protocol.MaxName bytes.
func NewOwner(account string, number int, client string) *Owner {
	return &Owner{Account: account, Client: client, Number: number, label: []byte(account + " " + client)}
}

// At returns an owner with the same names and this address.
func (o *Owner) At(addr netip.Addr) *Owner {
	moved := *o
	moved.Addr = addr
	return &moved
}

// learnAddr is called when the owner of a grant renews it. A grant from another node has no address until then.
func (s *store) learnAddr(g *grant, owner, by *Owner) {
	isNews := by != nil && by.Addr.IsValid() && !owner.Addr.IsValid()
	if isNews && by.Number == owner.Number { // the grant counts for that number
		extras := s.extrasOf(g)
		s.owners.Free(extras.owner)
		extras.owner = s.owners.Add(by)
		s.setExtras(g, extras)
	}
}

// same reports whether both owners are known, and have the same names.
func (o *Owner) same(other *Owner) bool {
	return o != nil && other != nil && o.Account == other.Account && o.Client == other.Client
}

// ParseOwner returns the names in the Owner of a [Change].
func ParseOwner(label []byte) (account, client string) {
	a, c, _ := bytes.Cut(label, []byte(" "))
	return string(a), string(c)
}

func (s *Shard) labelOf(o *Owner) []byte {
	if o == nil {
		return nil
	}
	return o.label
}

func (s *Shard) ownerOf(c *Change) *Owner {
	switch {
	case len(c.Owner) == 0:
		return nil
	case s.cfg.Owner != nil:
		return s.cfg.Owner(c.Owner)
	}
	account, client := ParseOwner(c.Owner)
	return NewOwner(account, 0, client)
}

// EndForbidden refuses the waiting acquires and watches whose owners have lost the right to them.
func (s *Shard) EndForbidden(now Time, allowed func(o *Owner, key []byte, watch bool) bool) {
	s.begin(now)
	s.watchers.endForbidden(allowed)
	for _, r := range s.heldByArrival() {
		if lock := r.lock; !allowed(r.owner, s.key(lock), false) {
			s.heldRequests.remove(r.waitSlot)
			s.endRequest(r, Refused, protocol.CodeForbidden)
			s.freeIfUnused(lock)
		}
	}
	var ending []*request
	var keys [][]byte
	for _, it := range s.waiters.items {
		if r := it.v; r.state == queued && !allowed(r.owner, s.key(r.lock), false) {
			ending = append(ending, r)
			keys = append(keys, bytes.Clone(s.key(r.lock)))
		}
	}
	// All leave first, so that none of them is granted below.
	for _, r := range ending {
		s.refuseWaiter(r, Refused, protocol.CodeForbidden)
	}
	for _, key := range keys {
		if lock := s.peek(key); lock != nil {
			s.grantNext(lock)
			s.freeIfUnused(lock)
		}
	}
}

// Package accounts has the accounts of a node: who a client is, which keys it may use, and how
// much (SPEC.md 10.5).
//
//   - accounts.go: the accounts that are in force, and their rules
//   - pause.go: how long an account pauses that is refused very often
//   - file.go: parses the accounts file
//   - secrets.go: which account gets a secret or a certificate
//   - sharedkeys.go: the warning about accounts with the same keys
package accounts

import (
	"crypto/sha256"
	"crypto/x509"
	"runtime"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Rules are the settings of an account. They never change. A limit of 0 is none.
type Rules struct {
	keys, watch                         prefixes
	MaxHeld, MaxWaiting, MaxConnections int64
	MaxLease, MaxHold                   time.Duration
}

// prefixes are sorted, and none begins with another.
type prefixes []string

func newPrefixes(all []string) prefixes {
	var kept prefixes
	for _, p := range slices.Sorted(slices.Values(all)) {
		if len(kept) == 0 || !strings.HasPrefix(p, kept[len(kept)-1]) {
			kept = append(kept, p)
		}
	}
	return kept
}

func (ps prefixes) cover(key []byte) bool {
	i := sort.Search(len(ps), func(i int) bool { return ps[i] > string(key) }) - 1
	return i >= 0 && len(key) >= len(ps[i]) && string(key[:len(ps[i])]) == ps[i]
}

// Allows reports whether the account may lock the key, or with watch at least ask who holds it. A
// removed account has nil rules, which allow nothing.
func (r *Rules) Allows(key []byte, watch bool) bool {
	if r == nil {
		return false
	}
	if r.keys.cover(key) {
		return true
	}
	return watch && r.watch.cover(key)
}

// Account is the state of an account. It stays when its rules are replaced or removed.
type Account struct {
	Name   string
	Number int // from 1 on, on this node only

	Held, Waiting, Connections atomic.Int64
	Deferred                   atomic.Int64  // acquires that wait outside the lock table; see package admit
	Forbidden, OverQuota       atomic.Uint64 // refusals

	// A connection of the account takes a value from Turn while it handles a burst of requests. There
	// are values for half of the processors: the others stay free to notice other accounts' requests.
	Turn chan struct{}

	rules   atomic.Pointer[Rules]
	pacedTo atomic.Int64
}

// Rules returns the present rules, nil if the file does not have the account.
func (a *Account) Rules() *Rules { return a.rules.Load() }

// Registry has the accounts of a node. It is safe for concurrent use. A nil Registry has none.
type Registry struct {
	file     atomic.Pointer[File]
	all      atomic.Pointer[[]*Account] // by number, less one
	onChange atomic.Pointer[func()]

	mu     sync.Mutex
	byName map[string]*Account
}

// NewRegistry returns a registry without accounts.
func NewRegistry() *Registry {
	r := &Registry{byName: map[string]*Account{}}
	r.file.Store(new(File))
	r.all.Store(new([]*Account))
	return r
}

// Named returns the account with the name. One that the file lacks has no rules: other nodes may
// have granted it keys.
func (r *Registry) Named(name string) *Account {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.byName[name]
	if a == nil {
		all := r.All()
		a = &Account{Name: name, Number: len(all) + 1, Turn: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
		for range cap(a.Turn) {
			a.Turn <- struct{}{}
		}
		r.byName[name] = a
		r.all.Store(new(append(all, a)))
	}
	return a
}

// InForce returns the account with the name, or nil if the file lacks it.
func (r *Registry) InForce(name string) *Account {
	if r.File().rules[name] == nil {
		return nil
	}
	return r.Named(name)
}

// All returns all accounts that the node has known, in the order of their numbers.
func (r *Registry) All() []*Account {
	if r == nil {
		return nil
	}
	return *r.all.Load()
}

// Replace puts the accounts of a file in force.
func (r *Registry) Replace(f *File) {
	for _, name := range f.names {
		r.Named(name)
	}
	for _, a := range r.All() {
		a.rules.Store(f.rules[a.Name])
	}
	r.file.Store(f)
	if changed := r.onChange.Load(); changed != nil {
		(*changed)()
	}
}

// OnChange has f called after each Replace.
func (r *Registry) OnChange(f func()) { r.onChange.Store(&f) }

// BySecret returns the account with this secret, or nil. Its time tells nothing about a secret, as
// only a hash is looked up.
func (r *Registry) BySecret(secret []byte) *Account {
	if r == nil {
		return nil
	}
	if name, ok := r.file.Load().secrets[sha256.Sum256(secret)]; ok {
		return r.Named(name)
	}
	return nil
}

// ByCertificate returns the account that a verified certificate names, or nil. Of several, its
// alternative names count first.
func (r *Registry) ByCertificate(cert *x509.Certificate) *Account {
	if r == nil || cert == nil {
		return nil
	}
	names := slices.Concat(cert.DNSNames, cert.EmailAddresses)
	for _, uri := range cert.URIs {
		names = append(names, uri.String())
	}
	for _, name := range append(names, cert.Subject.CommonName) {
		account, listed := r.file.Load().certificates[name]
		switch {
		case listed && account == "":
			return nil // its next name may be that of yet another account
		case listed:
			return r.Named(account)
		}
	}
	return nil
}

// Digest is the same on nodes with the same accounts and secrets. It is nil for a nil Registry.
func (r *Registry) Digest() []byte {
	if r == nil {
		return nil
	}
	return r.file.Load().digest[:]
}

// Problem describes the first accounts whose secrets or certificates are not in force as they are
// written. It is "" if there are none.
func (r *Registry) Problem() string {
	if r == nil {
		return ""
	}
	return r.file.Load().problem
}

// File returns the accounts that are in force.
func (r *Registry) File() *File {
	if r == nil {
		return new(File)
	}
	return r.file.Load()
}

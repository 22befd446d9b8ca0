package sim

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// accountNames are the accounts of a run that has some.
var accountNames = []string{"a", "b"}

// accountRules are the rules of an account as the checks know them. A limit of 0 is none.
type accountRules struct {
	keys, watch         map[string]bool
	maxHeld, maxWaiting int
	maxHold             time.Duration
}

// accountsFile is one version of the file of accounts. It lacks the accounts that are removed.
type accountsFile struct {
	rules  map[string]accountRules
	parsed *accounts.File
}

// allows reports whether a client with the account, "" for none, may use the key.
func (f *accountsFile) allows(account, key string, watch bool) bool {
	if account == "" {
		return true
	}
	key, _, _ = strings.Cut(key, claimMark) // the file has prefixes
	mayWatch := watch && f.rules[account].watch[key]
	return f.rules[account].keys[key] || mayWatch
}

// drawAccounts draws a file of accounts, and reads it as a node does.
func (s *Sim) drawAccounts() *accountsFile {
	f := &accountsFile{rules: make(map[string]accountRules)}
	var entries []string
	for _, name := range accountNames {
		if s.chance(0.05) {
			continue
		}
		rules := accountRules{keys: map[string]bool{}, watch: map[string]bool{}, maxHeld: pick(s, 0, 1, 2, 3), maxWaiting: pick(s, 0, 1, 2, 3)}
		keys, watch := "none", "none"
		for i := range s.plan.keys {
			key := "k" + strconv.Itoa(i)
			if s.chance(0.85) {
				rules.keys[key], keys = true, keys+", "+key
			} else if s.chance(0.5) {
				rules.watch[key], watch = true, watch+", "+key
			}
		}
		entry := fmt.Sprintf("%s: {secret-file: %[1]s, keys: [%s], watch: [%s]", name, keys, watch)
		if rules.maxHeld > 0 {
			entry += ", max-held: " + strconv.Itoa(rules.maxHeld)
		}
		if rules.maxWaiting > 0 {
			entry += ", max-waiting: " + strconv.Itoa(rules.maxWaiting)
		}
		if s.chance(0.3) {
			rules.maxHold = pick(s, time.Second, 3*time.Second)
			entry += ", max-hold: " + rules.maxHold.String()
		}
		f.rules[name], entries = rules, append(entries, entry+"}")
	}
	var err error
	f.parsed, err = accounts.Parse([]byte("{"+strings.Join(entries, ", ")+"}"), accounts.Sources{
		Secrets: func(path string) ([][]byte, error) { return [][]byte{[]byte("secret-of-" + path)}, nil },
		Taken:   func([]byte) string { return "" },
	})
	if err != nil {
		s.fail("the accounts can't be read: %v", err)
	}
	s.logf("accounts: %s", entries)
	return f
}

// faultReload gives the nodes other accounts, one after the other. The active node often gets them in the
// middle of a handoff.
func (s *Sim) faultReload() {
	if s.accounts == nil {
		return
	}
	s.accounts = s.drawAccounts()
	for _, n := range s.alive() {
		p := n.proc
		p.reloadsAtFreeze = s.chance(0.5)
		s.after(s.between(0, time.Second), func() { p.deliver(p.reload) })
	}
	if s.chance(0.5) {
		s.faultHandoff()
	}
}

// reload puts the latest file of accounts in force.
func (p *process) reload() {
	s := p.s
	p.reloadsAtFreeze = false
	if p.rules == s.accounts {
		return
	}
	s.logf("n%d: reloads its accounts in mode %v", p.n.id, p.mode)
	p.rules = s.accounts
	p.admit.Accounts.Replace(p.rules.parsed)
	frozen, before := p.mode == contract.Freeze, s.digestOf(p)
	for _, sh := range p.shards {
		sh.admit.RulesChanged(p.Now())
		sh.Settle()
		sh.arm()
	}
	p.kick()
	if !frozen {
		return
	}
	s.count("accounts reloaded while the table stands still")
	if s.digestOf(p) != before {
		s.fail("n%d: a reload of the accounts changes a table that must stand still", p.n.id)
	}
}

// identify returns the account and the owner of a client's request.
func (p *process) identify(c *client) (*accounts.Account, *locktable.Owner) {
	if c.sessions == nil {
		return nil, nil // see ask: it says no hello
	}
	name := "c" + strconv.Itoa(c.id)
	if c.account == "" {
		return nil, locktable.NewOwner("", 0, name)
	}
	a := p.admit.Accounts.Named(c.account)
	return a, locktable.NewOwner(a.Name, a.Number, name)
}

package audit

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// Anybody can cause refusals, as fast as the network allows. So only the first refusals of a kind get lines
// of their own, and the others are summed up in one line for each period.

// period is how long refusals are summed up.
const period = time.Minute

// budget limits the memory and the lines of a period.
type budget struct {
	kinds int // further kinds share one sum for each code
	lines int // of each kind, before its sum begins
}

// Strangers have a budget of their own, so that they can't hide the refusals of clients with a secret.
var (
	forStrangers = budget{kinds: 64, lines: 10}
	forClients   = budget{kinds: 4096, lines: 100}
)

// kind is what the refusals of a sum have in common.
type kind struct {
	account string
	addr    netip.Addr // if there is no account
	code    protocol.Code
	others  bool // instead of an account or an address
}

func kindOf(e *Entry) kind {
	k := kind{account: e.Account, code: e.Code}
	if k.account != "" {
		return k
	}
	switch remote := e.Remote.(type) {
	case *net.TCPAddr:
		k.addr = secrets.Source(remote.AddrPort().Addr())
	case *netip.Addr:
		k.addr = secrets.Source(*remote)
	}
	return k
}

// sum is the state of a kind in this period.
type sum struct {
	lines     int // that the kind may still have
	count     uint64
	since     time.Time
	uncertain bool
	last      queued
}

// sums has the refusals of strangers, or those of clients.
type sums struct {
	budget

	mu     sync.Mutex
	byKind map[kind]*sum
}

// add reports whether the refusal gets a line of its own, for which there must be a place in the queue.
// Otherwise it adds the refusal to a sum.
func (s *sums) add(key []byte, e *Entry, hasPlace bool) (ownLine bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	of := s.sumOf(kindOf(e))
	if of.lines > 0 && hasPlace {
		of.lines--
		return true
	}
	if of.count == 0 {
		of.since = e.Time
	}
	of.count++
	of.uncertain = of.uncertain || e.Uncertain
	of.last = newQueued(key, e)
	return false
}

func (s *sums) sumOf(k kind) *sum {
	lines := s.lines
	if s.byKind[k] == nil && len(s.byKind) >= s.kinds {
		k, lines = kind{code: k.code, others: true}, 0
	}
	if s.byKind[k] == nil {
		s.byKind[k] = &sum{lines: lines}
	}
	return s.byKind[k]
}

// endPeriod returns the lines of the sums. A kind that had a sum gets no lines of its own in the next period,
// so a flood that goes on costs one line a period.
func (s *sums) endPeriod() (lines []Line) {
	next := map[kind]*sum{}
	s.mu.Lock()
	ended := s.byKind
	for k, of := range ended {
		if of.count > 0 {
			next[k] = new(sum)
		}
	}
	s.byKind = next
	s.mu.Unlock()
	for k, of := range ended {
		if of.count > 0 {
			lines = append(lines, of.line(k))
		}
	}
	slices.SortFunc(lines, func(a, b Line) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Code, b.Code)) })
	return lines
}

// line is that of the last refusal, with the count.
func (of *sum) line(k kind) Line {
	l := of.last.line()
	if k.others { // the last client must not be blamed for all
		l = Line{Time: l.Time, Event: l.Event, Op: l.Op, Code: l.Code}
	}
	l.Count, l.Since = of.count, instant(of.since)
	l.Uncertain = of.uncertain
	return l
}

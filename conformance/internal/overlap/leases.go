package overlap

import (
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/protocol"
)

type leaseID struct {
	key   string
	token uint64
}

// lease is what a client may count on for one grant of the scripted servers (SPEC.md 13.11).
type lease struct {
	granted time.Duration // when its first answer was sent
	// end is the latest end of a right count now, and latestEnd is the latest that there has been.
	end, latestEnd time.Duration
	unanswered     []time.Duration // the leases of the keeps that a server has read
	keeps          int             // how many a server has confirmed
	nonce          string
	isReleased     bool
	// isAmbiguous says that the servers have given its token to different acquires, as only a script does.
	isAmbiguous bool
}

// asked is a request that a server has read. The client has sent it before that time.
type asked struct {
	protocol.Request
	at time.Duration
}

// servers is what the scripted servers have read and answered.
type servers struct {
	leases map[leaseID]*lease
	open   map[string][]asked // by connection, the oldest first
	// newest is when each connection has read the newest of the requests that it has answered.
	newest map[string]time.Duration
}

func newServers() servers {
	return servers{leases: map[leaseID]*lease{}, open: map[string][]asked{}, newest: map[string]time.Duration{}}
}

// countable is the part of a lease that a client may count on (SPEC.md 7.4).
func countable(lease time.Duration) time.Duration { return lease - lease/100 }

// read notes a request, and returns the lease that it releases, or nil.
func (s servers) read(e report.Event) (released *lease) {
	r := asked{at: e.At}
	if protocol.ParseRequest([]byte(e.Text), &r.Request) != 0 {
		return nil
	}
	s.open[e.Conn] = append(s.open[e.Conn], r)
	l := s.leases[leaseID{string(r.Key), r.Token}]
	switch {
	case l == nil || l.isAmbiguous:
	case r.Op == 'K' && r.Lease > 0:
		l.end = min(l.end, e.At+countable(r.Lease))
		l.unanswered = append(l.unanswered, r.Lease)
	case r.Op == 'R':
		l.end, l.isReleased = min(l.end, e.At), true
		return l
	}
	return nil
}

// answered notes the answers of an event, and reports whether they are whole.
func (s servers) answered(e report.Event) bool {
	for line := range strings.SplitSeq(e.Text, "\n") {
		var a protocol.Answer
		if protocol.ParseAnswer([]byte(strings.TrimSuffix(line, "\r")), &a) != nil {
			return false
		}
		s.answer(e, &a)
	}
	return true
}

func (s servers) answer(e report.Event, a *protocol.Answer) {
	r := asked{at: e.At} // for an answer that fits no request
	open := s.open[e.Conn]
	i := slices.IndexFunc(open, func(r asked) bool { return r.Op == a.For && string(r.Key) == string(a.Key) })
	if i >= 0 {
		r = open[i]
		s.open[e.Conn] = slices.Delete(open, i, i+1)
	}
	s.newest[e.Conn] = max(s.newest[e.Conn], r.at)
	if l := s.leases[leaseID{string(r.Key), r.Token}]; l != nil && r.Op == 'K' {
		l.keepAnswered(r, a)
	}
	if a.Op != 'A' {
		return
	}
	id := leaseID{string(a.Key), a.Token}
	l := s.leases[id]
	if l == nil {
		l = &lease{granted: e.At, nonce: string(r.Nonce)}
		s.leases[id] = l
	} else if len(r.Nonce) == 0 || l.nonce != string(r.Nonce) {
		l.isAmbiguous = true
	}
	l.raise(s.newest[e.Conn] + countable(a.Lease))
}

// keepAnswered raises the count by no more than any unanswered keep has asked for.
func (l *lease) keepAnswered(r asked, a *protocol.Answer) {
	if i := slices.Index(l.unanswered, r.Lease); i >= 0 {
		l.unanswered = slices.Delete(l.unanswered, i, i+1)
	}
	if a.Op == 'K' {
		l.keeps++
		l.raise(r.at + countable(slices.Min(append([]time.Duration{a.Lease}, l.unanswered...))))
		return
	}
	l.raise(l.latestEnd) // the keep has had no effect, so the client may take back what it has lowered
}

func (l *lease) raise(end time.Duration) {
	l.end = max(l.end, end)
	l.latestEnd = max(l.latestEnd, end)
}

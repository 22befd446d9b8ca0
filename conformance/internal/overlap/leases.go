package overlap

import (
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// asked is a request that a server has read. The client has sent it before that time.
type asked struct {
	protocol.Request
	conn string
	at   time.Duration
	// These are positions in the transcript. answered is 0 until a server sends the answer.
	read, answered int
	isRefused      bool
}

// promise is an answer that names a lease.
type promise struct {
	to     *asked
	sent   time.Duration
	begins time.Duration // the latest moment from which a client may count
	lease  time.Duration
}

// lease is what the scripted servers have read and answered about one grant.
type lease struct {
	token    uint64
	promises []promise // the first is the grant
	keeps    []*asked
	release  *asked // the first R of its token, or C of its nonce
	holders  []*holder
	// isAmbiguous says that the servers have given its token to different acquires, as only a script does.
	isAmbiguous bool
}

// countable is the part of a lease that a client may count on (SPEC.md 7.4).
func countable(lease time.Duration) time.Duration { return lease - lease/100 }

func (l *lease) grant() promise { return l.promises[0] }

// mayCount is the latest end of a right count that the client reads at since or later (SPEC.md 13.11). A keep or a release
// counts only after suite.Told, because a client may note it just after it has sent it.
func (l *lease) mayCount(since time.Duration) (end time.Duration) {
	isNoted := func(r *asked) bool { return r != nil && r.at+suite.Told <= since && !l.isAmbiguous }
	for _, p := range l.promises {
		promised := p.begins + countable(p.lease)
		for _, keep := range l.keeps {
			if isNoted(keep) && keep.mayFollow(p.to) {
				promised = min(promised, max(p.begins, keep.at)+countable(keep.Lease))
			}
		}
		end = max(end, promised)
	}
	if isNoted(l.release) {
		return min(end, l.release.at)
	}
	return end
}

// mayFollow reports whether the request may take effect after the other one (SPEC.md 3.4).
func (r *asked) mayFollow(other *asked) bool {
	isEarlierOnConnection := r.conn == other.conn && r.read <= other.read
	wasAnsweredBefore := r.answered != 0 && r.answered < other.read
	return !r.isRefused && !isEarlierOnConnection && !wasAnsweredBefore
}

// confirmedSince is when a server has first confirmed a keep at that time or later. Without one, it is that time.
func (l *lease) confirmedSince(at time.Duration) time.Duration {
	i := slices.IndexFunc(l.promises, func(p promise) bool { return p.to.Op == protocol.OpKeep && p.sent >= at })
	if i < 0 {
		return at
	}
	return l.promises[i].sent
}

type nonceID struct{ key, nonce string }

// servers is what the scripted servers have read and answered.
type servers struct {
	leases  map[string][]*lease // by key
	open    map[string][]*asked // by connection, the oldest first
	cancels map[nonceID]*asked
	// newest is when each connection has read the newest of the requests that it has answered.
	newest map[string]time.Duration
}

func newServers() servers {
	return servers{
		leases: map[string][]*lease{}, open: map[string][]*asked{}, cancels: map[nonceID]*asked{}, newest: map[string]time.Duration{},
	}
}

// lease returns the first lease of the key that matches, or nil.
func (s servers) lease(key string, matches func(*lease) bool) *lease {
	i := slices.IndexFunc(s.leases[key], matches)
	if i < 0 {
		return nil
	}
	return s.leases[key][i]
}

func withToken(token uint64) func(*lease) bool {
	return func(l *lease) bool { return l.token == token }
}

func withNonce(nonce []byte) func(*lease) bool {
	return func(l *lease) bool { return len(nonce) > 0 && string(l.grant().to.Nonce) == string(nonce) }
}

// read notes a request, and returns the lease that it releases, or nil.
func (s servers) read(position int, e report.Event) (released *lease) {
	r := &asked{conn: e.Conn, at: e.At, read: position}
	if protocol.ParseRequest([]byte(e.Text), &r.Request) != 0 {
		return nil
	}
	s.open[e.Conn] = append(s.open[e.Conn], r)
	key := string(r.Key)
	l := s.lease(key, withToken(r.Token))
	switch {
	case r.Op == protocol.OpCancel:
		s.cancels[nonceID{key, string(r.Nonce)}] = r
		released = s.lease(key, withNonce(r.Nonce))
	case r.Op == protocol.OpRelease:
		released = l
	case r.Op == protocol.OpKeep && r.Lease > 0 && l != nil:
		l.keeps = append(l.keeps, r)
	}
	if released != nil && released.release == nil {
		released.release = r
	}
	return released
}

// answered notes the answers of an event, and reports whether they are whole.
func (s servers) answered(position int, e report.Event) bool {
	for line := range strings.SplitSeq(e.Text, "\n") {
		var a protocol.Answer
		if protocol.ParseAnswer([]byte(strings.TrimSuffix(line, "\r")), &a) != nil {
			return false
		}
		s.answer(position, e, &a)
	}
	return true
}

func (s servers) answer(position int, e report.Event, a *protocol.Answer) {
	r := &asked{conn: e.Conn, at: e.At, read: position} // for an answer that fits no request
	key := string(a.Key)
	open := s.open[e.Conn]
	i := slices.IndexFunc(open, func(r *asked) bool { return r.Op == a.For && string(r.Key) == key })
	if i >= 0 {
		r = open[i]
		s.open[e.Conn] = slices.Delete(open, i, i+1)
	}
	r.answered = position
	r.isRefused = a.Op != a.For
	s.newest[e.Conn] = max(s.newest[e.Conn], r.at)
	kept := s.lease(key, withToken(r.Token))
	switch {
	case a.Op == protocol.OpAcquire:
		s.granted(key, a.Token, promise{to: r, sent: e.At, begins: s.newest[e.Conn], lease: a.Lease})
	case a.Op == protocol.OpKeep && kept != nil:
		kept.promises = append(kept.promises, promise{to: r, sent: e.At, begins: r.at, lease: a.Lease})
	}
}

func (s servers) granted(key string, token uint64, p promise) {
	l := s.lease(key, withToken(token))
	switch {
	case l == nil:
		l = &lease{token: token, release: s.cancels[nonceID{key, string(p.to.Nonce)}]}
		s.leases[key] = append(s.leases[key], l)
	case !withNonce(p.to.Nonce)(l):
		l.isAmbiguous = true
	}
	l.promises = append(l.promises, p)
}

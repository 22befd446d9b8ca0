// Package overlap finds two holders of a key in the transcript of a scenario, whichever step has failed.
// overlap.go reads the transcript of a server or a cluster, and client.go reads that of a client.
package overlap

import (
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/protocol"
)

// grant is one token of a key.
type grant struct {
	share int           // how many may hold the key, this grant included
	read  time.Duration // it had begun by then
	until time.Duration // it can't have ended before
	open  int           // requests with this token that no K has answered
	last  time.Duration // when the newest of them was sent
}

// request stands for the acquires of a key on one connection.
type request struct {
	at    time.Duration // of the first
	share int           // the greatest
}

// key is what the transcript says about one key.
type key struct {
	asked  map[string]request // by connection
	grants map[uint64]*grant
	// isCancelled exempts the key, because a cancel doesn't tell which grant it ends.
	isCancelled bool
}

type keys map[string]*key

// Proven reports whether a key had more holders than it may have, however late the suite has read them.
// A transcript proves nothing if it has a request that could end a grant in a way that is unknown here.
func Proven(events []report.Event) bool {
	all := keys{}
	for _, e := range events {
		if e.Kind == report.Received {
			all.received(e)
		}
		if e.Kind == report.Sent && !all.sent(e) {
			return false
		}
	}
	for _, k := range all {
		if k.overlaps() {
			return true
		}
	}
	return false
}

func (all keys) of(name string) *key {
	if all[name] == nil {
		all[name] = &key{asked: map[string]request{}, grants: map[uint64]*grant{}}
	}
	return all[name]
}

// sent notes the requests of an event, and reports whether their effects are known.
func (all keys) sent(e report.Event) bool {
	for line := range strings.SplitSeq(e.Text, " ⏎ ") {
		if strings.HasPrefix(line, "H ") {
			continue // the transcript hides the secret
		}
		var r protocol.Request
		if protocol.ParseRequest([]byte(line), &r) != 0 {
			return false
		}
		k := all.of(string(r.Key))
		switch r.Op {
		case 'A':
			k.acquired(e, int(r.Share))
		case 'R', 'K', 'F':
			k.grants[r.Token].mayEnd(e.At)
		case 'C':
			k.isCancelled = true
		case 'P', 'W':
		default:
			return false
		}
	}
	return true
}

func (k *key) acquired(e report.Event, share int) {
	r, known := k.asked[e.Conn]
	if !known {
		r.at = e.At
	}
	r.share = max(r.share, share, 1)
	k.asked[e.Conn] = r
}

func (g *grant) mayEnd(at time.Duration) {
	if g != nil {
		g.until = min(g.until, at)
		g.last = at
		g.open++
	}
}

func (all keys) received(e report.Event) {
	var a protocol.Answer
	if protocol.ParseAnswer([]byte(strings.TrimSuffix(e.Text, "\r")), &a) != nil {
		return
	}
	k := all.of(string(a.Key))
	g := k.grants[a.Token]
	asked, wasAsked := k.asked[e.Conn]
	switch {
	case a.Op == 'A' && g == nil && wasAsked:
		k.grants[a.Token] = &grant{share: asked.share, read: e.At, until: asked.at + a.Lease}
	case a.Op == 'K' && g != nil:
		g.open--
		if g.open == 0 {
			g.until = g.last + a.Lease
		}
	}
}

// overlaps reports whether a grant was read while too many earlier ones can't have ended (SPEC.md 6.7).
func (k *key) overlaps() bool {
	for _, last := range k.grants {
		holders, allowed := 1, last.share
		for _, g := range k.grants {
			if g != last && g.read <= last.read && last.read < g.until && g.read < last.until {
				holders++
				allowed = min(allowed, g.share)
			}
		}
		if holders > allowed && !k.isCancelled {
			return true
		}
	}
	return false
}

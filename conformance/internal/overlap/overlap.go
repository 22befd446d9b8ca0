// Package overlap finds two holders of a key in the transcript of a scenario, whichever step has failed.
package overlap

import (
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/protocol"
)

// grant is one token of a key.
type grant struct {
	read  time.Duration // it had begun by then
	until time.Duration // it can't have ended before
	open  int           // requests with this token that no K has answered
	last  time.Duration // when the newest of them was sent
}

// key is what the transcript says about one key.
type key struct {
	asked  map[string]time.Duration // the first acquire, by connection
	grants map[uint64]*grant
	// isExempt is set by a share, and by a cancel, which doesn't tell which grant it ends.
	isExempt bool
}

type keys map[string]*key

// Proven reports whether two grants of a key stood at the same time, however late the suite has read them.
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
		all[name] = &key{asked: map[string]time.Duration{}, grants: map[uint64]*grant{}}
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
			k.acquired(e, r.Share != 0)
		case 'R', 'K', 'F':
			k.grants[r.Token].mayEnd(e.At)
		case 'C':
			k.isExempt = true
		case 'P', 'W':
		default:
			return false
		}
	}
	return true
}

func (k *key) acquired(e report.Event, isShared bool) {
	k.isExempt = k.isExempt || isShared
	if _, known := k.asked[e.Conn]; !known {
		k.asked[e.Conn] = e.At
	}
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
	switch {
	case a.Op == 'A' && g == nil:
		g = &grant{read: e.At}
		k.grants[a.Token] = g
		if asked, known := k.asked[e.Conn]; known {
			g.until = asked + a.Lease
		}
	case a.Op == 'K' && g != nil:
		g.open--
		if g.open == 0 {
			g.until = g.last + a.Lease
		}
	}
}

// overlaps reports whether the key has two grants of which neither can have ended before the other began.
func (k *key) overlaps() bool {
	for _, one := range k.grants {
		for _, other := range k.grants {
			if one != other && !k.isExempt && one.read < other.until && other.read < one.until {
				return true
			}
		}
	}
	return false
}

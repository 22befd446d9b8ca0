package admit

import (
	"fmt"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
)

// permanentRefusal returns the code of a refusal that every node would give, also later. It is 0 if
// there is none. Except for a watch, it comes before the node's mode, as a redirect or a retry would end in the same answer.
func (s *Shard) permanentRefusal(r *Request, rules *accounts.Rules) protocol.Code {
	if r.Account != nil && !rules.Allows(r.Key, r.Op == protocol.OpWho) {
		return protocol.CodeForbidden
	}
	return 0
}

// reason tells apart refusals with the same code. The lock table may keep an answer until those to
// earlier requests are sent, so the reason travels with it, in the highest bits of its tag.
type reason uint64

const (
	plain reason = iota
	accountAtMaxHeld

	reasonShift = 62
)

func (why reason) tag(tag uint64) uint64 { return uint64(why)<<reasonShift | tag }

// TagOf returns the tag of a Request from that of its answer.
func TagOf(answer uint64) uint64 { return answer & (1<<reasonShift - 1) }

// Explain returns the text of a refusal, "" if its code says all. The account may be nil, and the tag is
// that of the answer.
func (n *Node) Explain(a *accounts.Account, code protocol.Code, tag uint64) string {
	why := reason(tag >> reasonShift)
	filler := n.filler()
	atLimitOfNode := code == protocol.CodeNoRoom || code == protocol.CodeQueueFull
	concernsAccount := code == protocol.CodeForbidden || code == protocol.CodeOverQuota
	switch {
	case atLimitOfNode && n.DiskFull.Load() && filler != "":
		return "the disk of the active node is too full, as " + filler + " fill it: see the problems in stile status"
	case atLimitOfNode && n.DiskFull.Load():
		return "the disks of the standbys are too full: see the problems in stile status"
	case code == protocol.CodeNoRoom:
		return "too many locks are held: see the problems in stile status"
	case a == nil || !concernsAccount:
		return ""
	}
	switch rules := a.Rules(); {
	case rules == nil:
		return "account " + a.Name + " was removed"
	case code == protocol.CodeForbidden:
		return "account " + a.Name + " has no right to do this with this key: see its prefixes in --accounts-file"
	case why == accountAtMaxHeld:
		return fmt.Sprintf("account %s holds max-held (%d) locks: release some, or ask for more", a.Name, rules.MaxHeld)
	default:
		return fmt.Sprintf("account %s has max-waiting (%d) requests waiting: try again later, or ask for more", a.Name, rules.MaxWaiting)
	}
}

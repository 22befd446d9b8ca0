package locktable

import (
	"testing"

	"github.com/stile-lock/stile/protocol"
)

var atEachLimit = Refusals{Grant: protocol.CodeNoRoom, Wait: protocol.CodeQueueFull}

func TestOnlyARefusalBehindAnOlderReplyIsDeferred(t *testing.T) {
	x := newTable(t)
	wantEqual(t, "deferred at a free key", x.Acquire(x.at(), &Acquire{Session: 1, Key: keyK}, atEachLimit), false)
	x.wantReplies("1 no-room")

	x.take(Acquire{Session: 1})
	x.ask(Acquire{Session: 2})
	wantEqual(t, "deferred behind another session", x.Acquire(x.at(), &Acquire{Session: 3, Key: keyK}, atEachLimit), false)
	x.wantReplies("3 queue-full")

	behind := &Acquire{Session: 2, Key: keyK}
	wantEqual(t, "deferred behind its own session", x.Acquire(x.at(), behind, atEachLimit), true)
	wantEqual(t, "a reply is held back", x.HoldsBack(2, keyK), false)

	x.Answer(x.at(), behind, Refused, protocol.CodeQueueFull)
	wantEqual(t, "a reply is held back", x.HoldsBack(2, keyK), true)
	wantEqual(t, "a reply to another session is held back", x.HoldsBack(3, keyK), false)
	wantEqual(t, "a reply for another key is held back", x.HoldsBack(2, []byte("other")), false)
	x.Release(x.at(), keyK, 1)
	x.wantReplies("2 granted", "2 queue-full")
}

func TestRefusedWaitersFreeTheRepliesBehindThem(t *testing.T) {
	x := newTable(t)
	x.RefuseWaiters(x.at(), 2, keyK, protocol.CodeOverQuota)
	x.take(Acquire{Session: 1, Share: 2})
	x.ask(Acquire{Session: 2, Nonce: named("n")})
	x.ask(Acquire{Session: 2, Wait: protocol.NoQueue})
	x.ask(Acquire{Session: 2})
	x.ask(Acquire{Session: 3, Share: 2})
	x.late(sec)

	x.RefuseWaiters(x.at(), 2, keyK, protocol.CodeOverQuota)
	x.wantReplies("2 over-quota", "2 timed out", "2 over-quota", "3 granted")
	wantEqual(t, "the time of the grant", x.Holders(keyK, 2)[1].Since, x.clock)
	wantEqual(t, "the nonce is known", x.Knows(keyK, named("n")), false)
}

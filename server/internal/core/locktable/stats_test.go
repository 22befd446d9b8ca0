package locktable

import (
	"testing"

	"github.com/stile-lock/stile/protocol"
)

func TestTimeoutsAndRepeatsAreCountedByTheirKind(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named("holds")})
	x.take(Acquire{Session: 1, Nonce: named("holds")})
	wantEqual(t, "repeated grants", x.Stats().Granted[Repeated], 1)

	x.ask(Acquire{Session: 2, Nonce: named("waits")})
	x.Cancel(x.at(), keyK, named("waits"))
	wantEqual(t, "cancelled waiters", x.Stats().TimedOut[ByCancel], 1)
	x.ask(Acquire{Session: 3, Nonce: named("detached")})
	x.Drop(x.at(), 3)
	x.Cancel(x.at(), keyK, named("detached")) // nobody gets a reply
	wantEqual(t, "cancelled waiters", x.Stats().TimedOut[ByCancel], 1)

	x.Answer(x.at(), &Acquire{Session: 4, Tag: 0, Key: keyK}, Refused, protocol.CodeBadRequest)
	x.Answer(x.at(), &Acquire{Session: 4, Tag: 0, Key: keyK}, TimedOut, 0)
	wantEqual(t, "timeouts before the table", x.Stats().TimedOut[AtLimit], 1)
	x.ask(Acquire{Session: 5, Wait: sec})
	x.Follow(x.at())
	x.pass(sec)
	wantEqual(t, "with the timeouts on hold", x.Stats().TimedOut[AtLimit], 2)
}

func TestAdditionsRiseWheneverAKeyMayHaveBecomeHeld(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1})
	wantEqual(t, "after a grant", x.Additions(), 1)
	x.install()
	wantEqual(t, "after a snapshot", x.Additions(), 2)
}

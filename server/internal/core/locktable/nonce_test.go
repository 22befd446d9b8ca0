package locktable

import (
	"testing"

	"github.com/stile-lock/stile/protocol"
)

// Two requests have the same fingerprint only by a rare chance. Even then, neither gets or ends what the other has.
func TestRequestsWithTheSameFingerprint(t *testing.T) {
	for name, other := range map[string]Acquire{
		"another nonce": {Session: 3, Key: keyK, Nonce: named("other")},
		"another key":   {Session: 3, Key: []byte("other"), Nonce: named("n")},
	} {
		for _, waits := range []bool{false, true} {
			s, nonce := New(roomy()), named("n")
			s.allCollide = true
			if waits {
				s.Acquire(0, &Acquire{Session: 1, Key: keyK}, Refusals{})
				s.Effects()
			}
			s.Acquire(0, &Acquire{Session: 2, Key: keyK, Nonce: nonce}, Refusals{})
			s.Effects()
			before := string(s.Digest(nil))

			wantEqual(t, name+": it is granted", s.Granted(keyK, named("other")), false)
			s.Acquire(0, &other, Refusals{})
			if got := s.Effects(); len(got) != 1 || got[0].Code != protocol.CodeSpent {
				t.Errorf("%s: the acquire causes %v", name, show(got))
			}
			s.Cancel(0, other.Key, other.Nonce)
			wantEqual(t, name+": the table", string(s.Digest(nil)), before)
		}
	}
}

// The client knows the token from the first reply, so the loss of the second one must not take its lock.
func TestADropBeforeARepeatedGrantIsSentUndoesNothing(t *testing.T) {
	x := newTable(t)
	x.take(Acquire{Session: 1, Nonce: named("n")})
	x.ask(Acquire{Session: 1})
	x.ask(Acquire{Session: 1, Nonce: named("n")}) // its reply waits for the older one
	x.Drop(x.at(), 1)
	x.wantLeft(30 * sec)
}

// An id has only a short hash of its fingerprint, which other requests often have too.
func TestRequestsWithTheSameHashAreIndependent(t *testing.T) {
	s := New(roomy())
	first, second := named("first"), named("second")
	s.Acquire(0, &Acquire{Session: 1, Key: keyK, Nonce: first, Share: 2}, Refusals{})
	s.Effects()
	g := &s.peek(keyK).first
	id := s.idOf(g)
	s.requestIDs.Remove(g.id, id.hash, &id.next)
	id.hash = s.idHash.of(fingerprintOf(keyK, &second))
	s.requestIDs.Add(g.id, id.hash, &id.next)
	wantEqual(t, "the second request is known", s.Knows(keyK, second), false)
}

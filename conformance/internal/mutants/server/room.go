package server

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

var littleRoom = Config{Connections: 150, Unanswered: 1100, Waiters: 1000, Held: 300, Default: 5 * time.Second, Longest: 60 * time.Second}

// The bugs of the limit of held locks.
var (
	bugAlwaysRoom = add(Mutant{Name: "always-room", Clause: "6.4", On: littleRoom, // the limit is ignored
		Fails: []string{"S-6.4-no-room"}})
	bugNoRoomToKeep = add(Mutant{Name: "no-room-to-keep", Clause: "6.4", On: littleRoom, // K is refused at the limit
		Fails: []string{"S-6.4-no-room"}})
)

// limits refuses a request for the account's quota, or for the limit of held locks (SPEC.md 6.4).
func (s *Server) limits(k *key, req *request, r *protocol.Request) bool {
	needsRoom := s.Held > 0 && r.Op == 'A' && k.nonces[string(r.Nonce)] == nil && s.fits(k, r.Share) && k.first(nil) && s.bug != bugAlwaysRoom ||
		r.Op == 'K' && s.bug == bugNoRoomToKeep
	switch {
	case s.overQuota(k, req, r):
		req.end(protocol.AppendError(nil, r.Op, r.Key, protocol.CodeOverQuota, "max-held"))
	case needsRoom && s.count(func(*grant) bool { return true }) >= s.Held:
		req.end(protocol.AppendError(nil, r.Op, r.Key, protocol.CodeNoRoom, ""))
	default:
		return false
	}
	return true
}

// count returns how many grants match.
func (s *Server) count(match func(*grant) bool) (n int) {
	for _, k := range s.keys {
		for _, g := range k.holders() {
			if match(g) {
				n++
			}
		}
	}
	return n
}

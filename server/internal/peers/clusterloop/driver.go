package clusterloop

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// A Driver does the part of a loop's work that differs between the algorithms, and that contract.Member doesn't cover. The
// drivers are [Priority], [Stored] and [Quorum]. A driver belongs to one loop, which calls it during a pass unless a comment
// says otherwise.
type Driver interface {
	// newMember is the first call, before the loop runs.
	newMember(env environment, now time.Duration) (contract.Member, error)
	// writeFiles runs on its own goroutine until the loop ends.
	writeFiles()
	// kick reports that the replication log has grown. Any goroutine may call it.
	kick()

	// tick lets time pass for the member.
	tick(now time.Duration)
	// passOn tells the node what has changed in the member.
	passOn()
	// problems returns the problems of the files.
	problems() []string

	// introduce takes the handshake of a connection that this node has dialed.
	introduce(e transport.Event)
	// shutOut is called when a peer has shut this node out, before the links end.
	shutOut(now time.Duration)
	// overrun is called when contract.Member.Next has reported an overrun of the stream to the peer.
	overrun(now time.Duration, peer uint8, stream uint64)
	// activeReaches reports whether the active node is known to have a link with the peer.
	activeReaches(peer uint8) bool
}

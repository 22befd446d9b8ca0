package probe

import (
	"time"

	"github.com/stile-lock/stile/protocol"
)

// grant is a grant of a round's key, with the open connection that it came from. If the answer to the acquire was lost,
// only key and nonce are set.
type grant struct {
	conn  *conn
	key   []byte
	nonce []byte
	token uint64
	lease time.Duration // an account may get less than was asked for
}

// releaseOver sends the release. isOver is false unless a node that serves has answered it.
func (g *grant) releaseOver(c *conn) (wasHeld, isOver bool) {
	answer, err := c.ask(protocol.AppendRelease(nil, g.key, g.token))
	wasHeld = err == nil && answer.Op == protocol.OpRelease
	return wasHeld, wasHeld || hasCode(err, protocol.CodeNotHeld)
}

// endLostGrant ends a grant whose own connection has failed, and reports whether the grant is over.
func (c *conn) endLostGrant(g *grant) bool {
	if g.token != 0 {
		_, isOver := g.releaseOver(c)
		return isOver
	}
	answer, err := c.ask(protocol.AppendCancel(nil, g.key, g.nonce))
	return err == nil && answer.Op == protocol.OpCancel
}

package httplocks

import "github.com/stile-lock/stile/protocol"

// Node is the result of node.Runtime.Gateway. That call is released, so this interface can't change. The result
// is a Backend too.
type Node interface {
	base
	// Unready returns why the node knows of no node that serves, or 0.
	Unready() protocol.Code
}

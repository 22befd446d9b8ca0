package node

import (
	"net"
	"net/netip"
)

// ServeConn serves one connection in the background, as if a listener had accepted it. It
// reports false if the node has too many connections.
func (n *Node) ServeConn(nc net.Conn) bool {
	if n.limits.Full() {
		return false
	}
	slot, ok := n.takeSlot(nil)
	if ok {
		n.open(nc, slot, netip.Addr{}, direct)
	}
	return ok
}

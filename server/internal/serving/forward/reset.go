package forward

import (
	"net"
	"time"

	"github.com/stile-lock/stile/server/internal/system/tcpstate"
)

// The side that closes a TCP connection first keeps its port for a minute, unless the other side answers with a
// reset. A standby passes the close of each client on, and all its tunnels and its requests over HTTP share one
// range of ports. So the active node answers with a reset.

const (
	// deliverWithin is how long the last answers may take to the standby. Then the tunnel is closed in order.
	deliverWithin = time.Second
	// throughProxy is left to a proxy between the nodes, which may drop what it has not passed on at a reset.
	throughProxy = 250 * time.Millisecond
)

// resetWhenDelivered resets a tunnel that the standby has closed, when that node has all answers.
func resetWhenDelivered(tunnel *net.TCPConn, mayHaveProxy bool) {
	if !tcpstate.Known {
		_ = tunnel.Close()
		return
	}
	for pause := time.Millisecond; !tcpstate.Delivered(tunnel); pause *= 2 {
		if pause > deliverWithin/2 {
			_ = tunnel.Close()
			return
		}
		time.Sleep(pause)
	}
	if mayHaveProxy {
		time.Sleep(throughProxy)
	}
	reset(tunnel)
}

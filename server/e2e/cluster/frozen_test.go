package cluster

import (
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// The client's two connections go through different standbys, which must not hide its silence (SPEC.md 6.8).
func TestFrozenClientBehindForwardingListeners(t *testing.T) {
	t.Parallel()
	const prefix = "q7LmX2_9aYbT-0Kd"
	c := startOneAddress(t, nil, steady...)
	first, second := c.dialForward(2), c.dialForward(3)
	holder := c.dial(1)
	answers(t, holder, "A k 0 3600 n", "A k ")
	answers(t, first, "A k 0 5.5 "+prefix+"1\nA k 0 3600 "+prefix+"2\nP queued", "P queued")
	answers(t, second, "A k 0 3600 "+prefix+"3\nP queued", "P queued")
	answers(t, holder, "C k n", "C k n")

	answers(t, holder, "A k 0 1", "A k ")
	answers(t, first, "", "A k ")
	for _, conn := range []*rig.Conn{first, second} {
		answers(t, conn, "", "E A k no-active this client was silent")
	}
	answers(t, second, "A k 0 1 "+prefix+"3", "A k ")
	until(t, "the node logs the stall", func() bool { return c.Node(1).Said(`passed_over`) })
}

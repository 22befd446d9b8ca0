package quorum

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// The files stay within their room while locks come and go, and up to the size of table that Fill allows.
func TestLogStaysInItsRoom(t *testing.T) {
	const room = 1 << 20
	w := newWorld(1, 1)
	w.snapshotAfter = 32 << 20
	n := w.nodes[0]
	n.start()
	w.until("the cluster is calm", w.calm)
	m, held := n.p.member, 0
	m.SetRoom(w.now, room)
	for i := range 20_000 {
		lease := time.Millisecond
		if i%10 == 0 && m.Fill() <= 1 {
			lease, held = time.Minute, held+1
		}
		c := &simClient{w: w}
		c.send(request{op: protocol.OpAcquire, key: fmt.Sprintf("%0200d", i), wait: protocol.NoQueue, lease: lease}, func(*reply) {})
		if w.run(time.Millisecond); n.p.log.Size() > room*3/4 {
			t.Fatalf("the log has %d bytes with %d locks", n.p.log.Size(), held)
		}
	}
	if held < 400 || held > 1100 || m.Fill() < 0.9 || w.counts["compactions"] > 100 {
		t.Errorf("%d locks fit, the fill is %.2f, and there were %d compactions", held, m.Fill(), w.counts["compactions"])
	}
}

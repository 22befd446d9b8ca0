package client

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// A call that has waited for long gets its full time to find a node, however its request has ended (SPEC.md 13.7).
func TestLongWaitThatEndsWithoutALockSurvivesAnOutage(t *testing.T) {
	for name, answer := range map[string]string{"a grant whose lease is over": "A %s 7 0", "spent": "E A %s spent"} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(w *world) {
				asked := make(chan *sconn, 1)
				s := w.server("a:1", func(c *sconn, _ request4) { asked <- c })
				c := w.client("a:1")
				go func() {
					time.Sleep(time.Minute)
					s.script(func(c *sconn, r request4) {
						if r.op == protocol.OpAcquire {
							c.send("E A %s no-active", r.key)
						} else {
							c.Reset()
						}
					})
					(<-asked).send(answer, "k")
					time.Sleep(5 * time.Second)
					s.script(obliging)
				}()
				_, err := c.Acquire(bg, "k")
				wantErr(t, err, nil, Happened)
				time.Sleep(time.Minute)
			})
		})
	}
}

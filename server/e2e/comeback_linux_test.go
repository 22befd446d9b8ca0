package e2e

import "testing"

// Only Linux tells a node for how long it was away.
func TestRestartBesideADeadPeerIsQuick(t *testing.T) {
	t.Parallel()
	for name, ending := range endings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startDefault(t)
			s := keepSome(t, c.answer)
			c.awaitGone(2)
			c.end(1, ending)
			c.end(0, ending)
			c.start(0)
			c.start(1)
			s.check()
		})
	}
}

package browser

import "testing"

// More pages of one node are open than a browser makes connections to a server,
// six with HTTP/1.1. Each page is live, and finds keys.
func TestManyPages(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	n := c.Node(1)
	ok(t, n.Start())
	acquire(t, connect(t, c, "a"), "door")
	browser := newBrowser(t)
	for range 8 {
		// Without a graphics card, the beating lamps of eight pages keep the processors busy.
		p := open(t, browser, n.Admin, view(1280, 900, "prefers-reduced-motion", "reduce"))
		p.shows("#active h2", "is active")
		p.do(click("input[value=key]"))
		p.shows("#list .key", "door")
	}
}

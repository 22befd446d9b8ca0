package browser

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// A frozen peer neither answers nor refuses a connection, so a node can't know whether that peer is active.
func TestFrozenPeers(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"sync", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 3, "--replication="+mode)
			hello(t, c.Node(1), "holder").take("orders/42")
			browser := newBrowser(t)
			t.Run("a thawed node is not green", func(t *testing.T) {
				thawedNodeIsNotGreen(t, c, open(t, browser, c.Node(1).Admin, lightView()))
			})
			t.Run("a node that waits grants no locks", func(t *testing.T) {
				for _, peer := range c.Nodes()[:2] {
					peer.Pause()
					defer peer.Resume()
				}
				n := c.Node(3)
				n.Kill()
				ok(t, n.Start("--startup-timeout=1m", "--failure-timeout=1m"))
				p := open(t, browser, n.Admin, lightView())
				p.shows("#active", "No active node is known", "This node grants no locks.")
				p.bannerIs(amber)
				p.lacks("main", "for a moment")
				p.lacks("main", "the active node")
				p.picture("waiting-" + mode)
			})
		})
	}
}

func thawedNodeIsNotGreen(t *testing.T, c *rig.Cluster, p *tab) {
	t.Helper()
	p.bannerIs(green)
	for _, n := range c.Nodes() {
		n.Pause()
		defer n.Resume()
	}
	// An answer from before the freeze is too old to count as live after this time.
	time.Sleep(2 * time.Second)
	waitFor(p, `document.body.dataset.state !== 'live'`)
	// The page draws an answer in the next frame, so this observer reads the colours that a user sees.
	eval[bool](p, `window.colours = [], new MutationObserver(() => requestAnimationFrame(() => {
		colours.push(getComputedStyle(document.querySelector('#active')).backgroundColor);
	})).observe(document.body, {attributes: true, subtree: true}), true`)

	c.Node(1).Resume()
	waitFor(p, `colours.includes('`+amber+`')`)
	if eval[bool](p, `colours.includes('`+green+`')`) {
		t.Error("the banner was green before the node had heard its peers")
	}
	c.Node(2).Resume()
	c.Node(3).Resume()
	p.bannerIs(green)
}

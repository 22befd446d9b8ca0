package browser

import (
	"strings"
	"testing"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// What the page of a standby shows is that node's own, and says so once; that a
// peer is lost and comes back, and that the role will go back to it, is said.
func TestStandby(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, "--failback-delay=manual")
	const key = "orders/42"
	acquire(t, connect(t, c, "worker/0"), key)
	for i := range 5 {
		enqueue(t, c.Node(1), connect(t, c, "worker/"+string(rune('1'+i))), key, i+1)
	}
	p := open(t, newBrowser(t), c.Node(2).Admin, view(1280, 900))
	p.shows("#totals", "waiting 5", "connections to this node")
	p.shows("#list li:first-child summary", key, "5 waiting", "held for")
	p.shows("#keys-note", "from this node’s copy; the active node’s page knows more of the clients")
	p.do(click("#list li:first-child summary"))
	p.shows("#list .detail", "Held by worker/0")
	p.shows("#list .queue", "waiting for", "no limit")
	if line := p.text("#list .queue"); strings.Contains(line, "known") || eval[int](p, `document.querySelectorAll('#list .queue li').length`) != 5 {
		t.Errorf("the line is %s", line)
	}
	p.picture("standby")
	p.do(click("#list li:first-child summary"))

	addr := c.Node(1).Advertise
	c.Node(1).Kill()
	p.shows("#active h2", "Node 1, "+c.Node(2).Advertise+", is active")
	p.shows("#totals", "connections")
	p.shows("#changes", "Node 0, "+addr+", is unreachable")
	p.shows("#changes li:first-child", "This node became active")
	p.shows("#nodes li:first-child", "unreachable", addr+": connection refused")
	if link := p.text("#nodes li:first-child"); strings.Contains(link, "dial") || strings.Contains(link, "->") || strings.Contains(link, "node 0") {
		t.Errorf("the link is shown as %s", link)
	}
	p.shows("#list li:first-child summary .line", "worker/0", "worker/1", "and 1 more")
	p.picture("taken-over")

	ok(t, c.Node(1).Start())
	p.shows("#changes li:first-child", "Node 0, "+addr+", is reachable again")
	p.shows("#active-reason", "node 0, of higher priority, does not become active again by itself (--failback-delay manual).")
	p.picture("failback-pending")
}

func TestAStandbyNamesHoldersAndWaiters(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, "--failback-delay=manual")
	const key = "orders/42"
	acquire(t, connect(t, c, "worker/0"), key)
	enqueue(t, c.Node(1), connect(t, c, "worker/1"), key, 1)
	p := open(t, newBrowser(t), c.Node(2).Admin, view(1280, 900))
	p.shows("#list li:first-child summary .line", "worker/0", "worker/1")
	c.Node(1).Kill()
	p.shows("#active h2", "Node 1, "+c.Node(2).Advertise+", is active")
	p.shows("#list li:first-child summary .line", "worker/0", "worker/1")
}

// A client that says no hello has no name, and only its connection to the active node tells its address.
func TestAHolderWithoutAName(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, "--failback-delay=manual")
	const key = "orders/42"
	conn, err := rig.Dial(c.Node(1).Advertise)
	ok(t, err)
	defer func() { _ = conn.Close() }()
	_, err = conn.Ask(rig.Patience, "A %s 0 600", key)
	ok(t, err)
	enqueue(t, c.Node(1), connect(t, c, "worker/1"), key, 1)
	p := open(t, newBrowser(t), c.Node(2).Admin, view(1280, 900))
	p.shows("#list li:first-child summary .line", "holder unknown", "worker/1")
	p.do(click("#list li:first-child summary"))
	p.shows("#list .detail", "Held by see the active node’s page")
}

// Through a standby's admin port the page shows the active node, also after a failover.
func TestTheActiveNodeThroughAStandby(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "--failback-delay=manual")
	p := open(t, newBrowser(t), c.Node(3).Admin, view(1280, 900))
	p.shows("#active-reason", "This is node 2")
	p.shows("#other-view", "Show the active node")
	p.do(click("#other-view"))
	p.shows("#active-reason", "Reason:")
	p.shows("#active h2", "Node 0, ")
	c.Node(1).Kill()
	p.shows("#active h2", "Node 1, ")
	p.shows("#changes", "This node became active")
	p.do(click("#other-view"))
	p.shows("#active-reason", "This is node 2")
}

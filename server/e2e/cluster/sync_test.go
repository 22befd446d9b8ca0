package cluster

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// With synchronous replication nothing that was answered is lost with the node
// that answered it, as long as another one was there.
func TestSyncKill(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, true, "--replication=sync")
	l := c.load()
	for id := 1; id <= 2; id++ {
		before := c.status(id).Held
		b, err := StartBulk(c.Node(id), "bulk", 3, 32)
		ok(t, err)
		time.Sleep(500 * time.Millisecond)
		until(t, "there are enough grants to judge by", func() bool { return c.status(id).Held > before+300 })
		c.Node(id).Kill()
		b.Wait()
		c.active(id + 1)
		lost, err := b.Lost(c.Node(id + 1))
		ok(t, err)
		t.Logf("%+v", lost)
		if lost.Grants < 100 || lost.Releases < 50 {
			t.Errorf("only %d grants and %d releases to judge by", lost.Grants, lost.Releases)
		}
		if lost.LostGrants > 0 || lost.LostReleases > 0 {
			t.Errorf("%d of %d answered grants were lost, and %d of %d answered releases",
				lost.LostGrants, lost.Grants, lost.LostReleases, lost.Releases)
		}
	}
	ops := l.Stop()
	noneFailed(t, ops)
	judge(t, l, ops, true)
}

// A standby that stands still is dropped after the failure timeout: until then
// answers wait for it, and then they do not.
func TestSyncWithAPausedStandby(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, true, "--replication=sync")
	l := c.load()
	p := c.Probe()
	time.Sleep(200 * time.Millisecond)
	paused := time.Now()
	c.Node(3).Pause()
	time.Sleep(3 * time.Second)
	gap := rig.Gap(p.Grants(), paused, time.Now())
	c.Node(3).Resume()
	c.settled(1)
	p.Stop()
	t.Logf("%v without a grant", gap)
	if gap > 2*time.Second {
		t.Errorf("%v without a grant, with a failure timeout of 1 s", gap)
	}
	c.Node(1).Kill() // node 2 has everything
	c.active(2)
	time.Sleep(300 * time.Millisecond)
	ops := l.Stop()
	noneFailed(t, ops)
	judge(t, l, ops, true)
}

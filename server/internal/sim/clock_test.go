package sim

import (
	"strings"
	"testing"
	"time"
)

// A standby boots with its clock at 1970. All nodes report that, and the epochs stay with the true time
// when the clock has been corrected and the standby takes over.
func TestAStandbyBootsAt1970(t *testing.T) {
	w := startCluster(t, 1, 2)
	active, standby := w.nodes[0], w.nodes[1]
	standby.kill()
	standby.clockOffset = -56 * 365 * 24 * time.Hour
	standby.start()
	w.run(time.Second)
	for n, want := range map[*node]string{active: "the clock of node 1 is behind", standby: "the clock of node 0 is ahead"} {
		problems := strings.Join(n.status().Problems, "\n")
		if !strings.Contains(problems, want) {
			t.Errorf("node %d has the problems %q, want %q", n.id, problems, want)
		}
	}

	standby.clockOffset = 0
	w.run(time.Second)
	problems := append(active.status().Problems, standby.status().Problems...)
	if len(problems) > 0 {
		t.Errorf("with the right clock the problems are %q", problems)
	}
	active.kill()
	w.until("the standby serves", func() bool { return w.serving() == standby })
	lead := time.Duration(standby.disk.epoch.N)*time.Second - w.plan.wall - w.now
	if lead.Abs() > time.Second {
		t.Errorf("its epoch is %v ahead of the true time", lead)
	}
}

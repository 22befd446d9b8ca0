package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// An operator moves the role under load. It stays there, although a node of higher priority is ready.
func TestHandoffByAnOperator(t *testing.T) {
	t.Parallel()
	stile := built(t, "stile")
	for _, mode := range []string{"async", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			secret := filepath.Join(t.TempDir(), "secret")
			ok(t, os.WriteFile(secret, []byte("the-secret-of-the-admin\n"), 0o600))
			c := startCluster(t, 3, false, "--replication="+mode, "--admin-secret-file="+secret, "--failure-timeout=3s", "--failback-delay=100ms")
			handoff := func(wantStatus int, want string, args ...string) {
				t.Helper()
				admin := c.Node(1).Admin + "," + c.Node(2).Admin + "," + c.Node(3).Admin
				status, out := output(t, stile, append([]string{"handoff", "--admin", admin, "--admin-secret-file", secret}, args...)...)
				if status != wantStatus || !strings.Contains(out, want) {
					t.Fatalf("stile handoff %s: status %d, want %d and %q:\n%s", args, status, wantStatus, want, out)
				}
			}
			held := c.hold(1, 20, time.Hour)
			l := c.load(func(l *rig.Load) { l.Hold = 20 * time.Millisecond })
			handoff(125, "no node with the id 7", "7")
			handoff(0, "Node 2 is active", "2")
			c.settled(3)
			time.Sleep(time.Second) // ten failback delays
			if s := c.status(3); !s.Serves() || !strings.Contains(s.Cluster.Reason, "operator") {
				t.Fatalf("the successor is %s: %s", s.Cluster.Role, s.Cluster.Reason)
			}
			handoff(0, "Node 0 is active")
			c.settled(1)
			handoff(0, "Node 1 is active")
			c.settled(2)
			c.stop(2)
			c.settled(1)
			handoff(125, "node 1 ", "1")

			ops := l.Stop()
			noneFailed(t, ops)
			judge(t, l, ops, true)
			c.stillHeld(1, held)
		})
	}
}

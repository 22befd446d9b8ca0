package admit

import (
	"testing"

	"github.com/stile-lock/stile/server/internal/versions"
)

func TestLifelinesAndSoftBreaksNeedTheirClusterVersion(t *testing.T) {
	g := newRig(t, "")
	g.node.Introduce(1, versions.Marks-1)
	g.setVersion(versions.Marks - 1)
	g.want(1, "A k 0 30 "+tie, "granted")
	g.want(1, "U k 1", "unknown-op")
	g.exit("a")
	g.wantLeft("k", 30)
	if g.CanRevoke() || g.node.LifelineRefusal() == 0 {
		t.Error("an older node could not follow what is offered")
	}
}

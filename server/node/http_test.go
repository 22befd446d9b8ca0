package node

import (
	"testing"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/cluster"
)

func TestTheGatewaySaysWhyItIsUnready(t *testing.T) {
	n := aloneNode(t, Config{Cluster: activeCluster(false)})
	g := gateway{Node: n}
	for mode, want := range map[cluster.Mode]protocol.Code{cluster.Serve: 0, cluster.Redirect: 0, cluster.Refuse: protocol.CodeNoActive} {
		n.Table().SetMode(mode, "10.0.0.9:5625")
		if got := g.Unready(); got != want {
			t.Errorf("in the mode %v: %v, want %v", mode, got, want)
		}
	}
	_ = n.Shutdown(t.Context())
	if got := g.Unready(); got != protocol.CodeStopping {
		t.Errorf("after the stop: %v", got)
	}
}

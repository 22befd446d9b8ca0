package clusterloop

import (
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/versions"
)

// next is the cluster version of a later release.
const next = versions.Newest + 1

func (s *site) wantEnd(t *testing.T, reason string) {
	t.Helper()
	select {
	case err := <-s.Failed():
		if !strings.Contains(err.Error(), reason) {
			t.Errorf("node %d ends with: %v", s.Self(), err)
		}
	case <-time.After(patience):
		t.Errorf("node %d goes on", s.Self())
	}
}

// wantToGoOn waits until the node has met a peer that is too old.
func (s *site) wantToGoOn(t *testing.T) {
	t.Helper()
	waitFor(t, "a refused peer", func() bool { return s.Status().Peers[1].Incompatible })
	waitFor(t, "the table", func() bool { return s.Status().Complete })
	select {
	case err := <-s.Failed():
		t.Errorf("node %d ends with: %v", s.Self(), err)
	default:
	}
}

func TestTheVersionRisesWhenAllNodesAllowIt(t *testing.T) {
	sites := sitesOf(t, 2, contract.Memory)
	for _, s := range sites {
		s.cfg.MaxVersion = next
		s.start(t)
		if version := s.Status().Version; version < versions.Oldest {
			t.Errorf("a node begins at version %d", version)
		}
	}
	for _, s := range sites {
		waitFor(t, "the next version", func() bool { return s.Status().Version == next && s.cfg.Store.Version() == next })
	}
}

// A node that has agreed on no version ends, and leaves its state directory at the version that it had.
// The nodes that serve go on, also one that starts later.
func TestAPeerThatIsTooOldStaysOut(t *testing.T) {
	sites := sitesOf(t, 3, contract.Memory)
	active, standby, old := sites[0], sites[1], sites[2]
	for _, s := range []*site{active, standby} {
		s.cfg.MaxVersion = next
		s.cfg.Store.RaiseVersion(next)
		s.cfg.StartupTimeout = 300 * time.Millisecond
	}
	_ = old.listener.Close()
	active.start(t)
	standby.start(t)
	active.waitToBeTold(t, "role active")

	old.listenAgain(t)
	old.start(t)
	old.wantEnd(t, "upgrade node 2")
	if version := old.cfg.Store.Version(); version >= versions.Oldest {
		t.Errorf("the state directory is at version %d", version)
	}
	active.wantToGoOn(t)
	standby.wantToGoOn(t)
}

// Both the new node and the old one would have the table, and take over after the active node.
func TestANodeEndsIfTheActiveNodeFeedsAPeerThatIsTooOld(t *testing.T) {
	sites := sitesOf(t, 3, contract.Memory)
	active, upgraded, old := sites[0], sites[1], sites[2]
	active.cfg.MaxVersion, upgraded.cfg.MaxVersion = next, next
	upgraded.cfg.Store.RaiseVersion(next)
	_ = upgraded.listener.Close()
	for _, s := range []*site{active, old} {
		s.cfg.StartupTimeout = 300 * time.Millisecond
		s.start(t)
	}
	waitFor(t, "a standby with the table", func() bool { return old.Status().Complete })

	upgraded.listenAgain(t)
	upgraded.start(t)
	upgraded.wantEnd(t, "upgrade node 2")
}

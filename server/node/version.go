package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/transport"
)

// gated has the profiles that need a cluster version above the oldest, with that version. A
// profile that adds a record or a message belongs here: an older node could not follow it.
var gated = map[string]int{"value": versions.Values}

// offered returns those of the profiles that a cluster of the version can provide.
func offered(profiles string, version int, gated map[string]int) string {
	var kept []string
	for name := range strings.SplitSeq(profiles, ",") {
		if gated[name] <= version {
			kept = append(kept, name)
		}
	}
	return strings.Join(kept, ",")
}

// agreeWithin is how long the nodes may take to agree on the cluster version once one is active.
const agreeWithin = time.Second

// agreeing reports whether the cluster version may be about to rise: the node has just started,
// and has met no older one.
func (n *Node) agreeing() bool {
	return int(n.version.Load()) < maxVersion(n.cfg.Config) && int64(n.now()) < n.agreeBy.Load()
}

// agreeSoon notes that the cluster version will be known within this time.
func (n *Node) agreeSoon(within time.Duration) {
	by := int64(n.now()) + int64(within)
	for old := n.agreeBy.Load(); by < old && !n.agreeBy.CompareAndSwap(old, by); {
		old = n.agreeBy.Load()
	}
}

// expectedVersion is the cluster version that a hello counts on. Otherwise the clients of a new
// cluster would take it for an old one.
func (n *Node) expectedVersion() int {
	if n.agreeing() {
		return maxVersion(n.cfg.Config)
	}
	return int(n.version.Load())
}

// admitValue returns the code that refuses a request of the profile value, 0 if the cluster has
// that profile. It holds the request back until that is known.
func (c *conn) admitValue(read locktable.Time) protocol.Code {
	n := c.n
	for n.version.Load() < versions.Values {
		switch {
		case n.expectedVersion() < versions.Values && c.req.Op == protocol.OpAcquire:
			return protocol.CodeBadRequest
		case n.expectedVersion() < versions.Values:
			return protocol.CodeUnknownOp
		case n.stopping.Load(), n.now() >= read+locktable.Time(n.cfg.Cluster.HoldFor):
			return protocol.CodeNoActive
		}
		c.endTurn()
		c.toFlush.flush() // answers to earlier requests
		time.Sleep(10 * loopPoll)
		c.held = true
		n.waitForLoop()
	}
	return 0
}

// maxVersion is the highest cluster version that a node with these settings speaks.
func maxVersion(cfg *config.Config) int {
	return min(cmp.Or(cfg.MaxClusterVersion, versions.Newest), versions.Newest)
}

// CheckVersion returns ErrSettings if the settings don't allow the cluster version that the state
// directory has.
func CheckVersion(cfg *config.Config, stored int) error {
	if stored <= maxVersion(cfg) {
		return nil
	}
	return fmt.Errorf("%w: state directory %s is at cluster version %d, which never falls, and --max-cluster-version is %d: remove that setting",
		ErrSettings, cfg.StateDir, stored, cfg.MaxClusterVersion)
}

// introduce passes on what a peer has said of itself in the handshake. Only the loop calls it.
func (rt *Runtime) introduce(e transport.Event) {
	rt.introduced[e.Peer] = introduction{e.Release, e.MaxVersion}
	rt.member.Introduce(e.Peer, e.MaxVersion)
	if e.MaxVersion < maxVersion(rt.node.cfg.Config) {
		rt.node.agreeSoon(0)
	}
}

type introduction struct {
	release string
	speaks  int
}

// noteVersion makes the member's cluster version known to clients and peers, and marks the state
// directory with it. Only the loop calls it.
func (rt *Runtime) noteVersion() {
	version := rt.member.Version()
	if int(rt.node.version.Load()) == version {
		return
	}
	rt.node.version.Store(int32(version))
	for i := 0; i < shardCount && version >= versions.Values; i++ {
		rt.node.Table().With(i, (*locktable.Shard).ShareOwners)
	}
	if w := rt.writer; w != nil && len(w.risen) == 0 {
		w.risen <- struct{}{}
	}
	// A node without peers and without a log leaves nothing that an older release could misread.
	if rt.alone || !rt.cfg.Store.RaiseVersion(version) {
		return
	}
	go func() {
		if err := rt.cfg.Store.Remember(context.Background(), fencing.Pair{}); err != nil {
			rt.log.Warn("the cluster version can't be stored: it follows with the next epoch", slog.Any("error", err))
		}
	}()
}

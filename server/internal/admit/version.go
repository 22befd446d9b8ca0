package admit

import (
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/versions"
)

// support says whether the cluster has what a version adds, such as values, W and F.
type support uint8

const (
	offered support = iota
	// unknown: the cluster version has not risen yet, and no node is known to hold it back for good.
	unknown
	// lacking: a node runs an older release, has --max-cluster-version, or is overdue; see SetAwaited.
	lacking
)

// agreeWithin is how long nodes that all run may take to agree on the cluster version once one is active.
const agreeWithin = time.Second

// clusterVersion is what a node knows of the cluster version. One goroutine changes it, and any may read it.
type clusterVersion struct {
	allows   [contract.MaxPeers]int // by peer, as of the last connection to it; 0 if there was none
	overdue  bool
	current  atomic.Int32
	expected atomic.Int32
	awaited  atomic.Pointer[string]
}

// Introduce reports the highest cluster version that a peer allows. SetVersion must follow.
func (n *Node) Introduce(peer uint8, allows int) { n.version.allows[peer] = allows }

// SetVersion reports the cluster version as this node knows it. If SetVersion returns true, the caller
// calls NoteVersion for each shard.
func (n *Node) SetVersion(version int) (changed bool) {
	v := &n.version
	expected := n.MaxVersion
	for _, allows := range v.allows {
		if allows > 0 {
			expected = min(expected, allows)
		}
	}
	if expected < version || v.overdue {
		expected = version
	}
	if int(v.current.Load()) == version && n.ExpectedVersion() == expected {
		return false
	}
	v.expected.Store(int32(expected))
	v.current.Store(int32(version))
	return true
}

// ExpectedVersion is the cluster version that a hello counts on: the one that the cluster will have unless
// a node that this one has not met is older. Otherwise clients would take a new cluster for an old one.
func (n *Node) ExpectedVersion() int { return int(n.version.expected.Load()) }

// SetAwaited names the peers that the cluster version waits for, "" unless this node is active. SetVersion must
// follow.
//
// When this node has run for AwaitFor, these peers are overdue: they may never come. The node then lacks values
// like an older one, because `once` can do without them, and must not fail for as long as a node is down.
func (n *Node) SetAwaited(peers string, uptime time.Duration) {
	n.version.awaited.Store(&peers)
	n.version.overdue = peers != "" && uptime >= n.AwaitFor
}

func (n *Node) support(version int) support {
	switch {
	case int(n.version.current.Load()) >= version:
		return offered
	case n.ExpectedVersion() >= version:
		return unknown
	}
	return lacking
}

// NoteVersion makes the shard follow the cluster version of its node.
func (s *Shard) NoteVersion() {
	s.values = s.node.support(versions.Values)
	s.lifelines = s.node.support(versions.Lifelines)
	s.softBreaks = s.node.support(versions.SoftBreaks)
	if s.values == offered {
		s.Table.ShareOwners()
	}
}

// supportOf says whether the cluster has all that the request needs.
func (s *Shard) supportOf(r *Request) support {
	if r.Op == protocol.OpWho || len(r.Value) > 0 {
		return s.values
	}
	if r.Op == protocol.OpUntie {
		return s.lifelines
	}
	return offered
}

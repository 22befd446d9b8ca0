package node

import "github.com/stile-lock/stile/server/internal/core/versions"

// SetVersion notes the cluster version.
func (n *Node) SetVersion(version int) { n.version.Store(int32(version)) }

// hasLongRecords reports whether every node that can become active would grant a record beyond max-lease. A job
// learns the maximum before it runs, and another node may be active when it has ended.
func (n *Node) hasLongRecords() bool {
	return n.cfg.Cluster == nil || n.version.Load() >= versions.LongRecords
}

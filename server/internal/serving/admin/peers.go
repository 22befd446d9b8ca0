package admin

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// alone is the problem of an active node in async or sync mode that reaches no peer.
const alone = "this node reaches no peer, so no other node has its locks, and another node may be active too"

// isAlone reports whether the node has that problem. An isolated node has its own words for it.
func (h *health) isAlone() bool {
	c := &h.cluster
	reachesPeer := slices.ContainsFunc(c.Peers, func(p contract.PeerStatus) bool { return p.Reachable })
	mayBeSecond := c.Mode == contract.Serve.String() && h.durability != contract.Quorum && !c.Isolated
	return mayBeSecond && h.expectsPeers() && len(c.Peers) > 0 && !reachesPeer
}

// expectsPeers is false while the node opens or closes its links itself.
func (h *health) expectsPeers() bool {
	c := &h.cluster
	joinsInTime := c.Role == contract.Joining.String() && c.Idle < idleFor
	return !c.Starting && !joinsInTime && !h.stopping
}

// ofPeer returns the problems of a peer. None of them makes this node unready.
//
// Two readers rely on their form. `stile status` knows them by "node ID at ADDRESS" and the next words, so that it prints
// nothing twice. The alert StileProblem subtracts one problem for each unreachable peer, and one for a node that is alone.
func (h *health) ofPeer(p *contract.PeerStatus) (all []finding) {
	add := func(text string) {
		all = append(all, finding{problem: fmt.Sprintf("node %d at %s %s", p.ID, p.Addr, text)})
	}
	if p.Incompatible && h.cluster.Mode == contract.Serve.String() {
		add("is incompatible, and may grant locks on its own: fix its settings or stop it")
	}
	switch {
	case !p.Reachable && h.expectsPeers():
		add(fmt.Sprintf("is unreachable (%s): start it, or check the network and its settings", cmp.Or(p.Cause, p.Problem, "no heartbeat")))
	case !p.Reachable:
	case p.NoData:
		add("receives no data: " + p.Problem)
	case p.Problem != "" && !p.CatchesUp && !p.CannotPersist:
		add("does not replicate: " + p.Problem)
	}
	if p.CannotPersist {
		add("can't store its state: " + cmp.Or(p.Problem, "see its log, and check its disk"))
	}
	if p.ShortOfSpace {
		add("is short of disk space: enlarge its volume, or remove other files")
	}
	for _, text := range p.Differs {
		add("has different settings: " + text)
	}
	return all
}

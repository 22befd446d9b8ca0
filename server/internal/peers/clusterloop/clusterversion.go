package clusterloop

import (
	"context"
	"errors"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// passOnVersion makes the member's cluster version known to the node and its peers, and marks the state
// directory with it. Only the loop calls it.
func (l *Loop) passOnVersion() {
	version := l.member.Version()
	if int(l.version.Load()) == version {
		return
	}
	l.version.Store(int32(version))
	l.node.SetVersion(version)
	if !l.cfg.Store.RaiseVersion(version) {
		return
	}
	go func() {
		err := l.cfg.Store.Remember(context.Background(), fencing.Pair{})
		if err != nil {
			l.cfg.Log.Warn("the cluster version can't be stored: it follows with the next epoch", slog.Any("error", err))
		}
	}()
}

// runningVersion is the cluster version at which the node runs. It is safe for any goroutine.
func (l *Loop) runningVersion() int { return max(int(l.version.Load()), versions.Oldest) }

// noteWrongVersion notes whether the last dial of the peer has failed because of its cluster version.
func (l *Loop) noteWrongVersion(peer uint8, err error) {
	if errors.Is(err, transport.ErrVersion) {
		l.links.wrongVersions[peer] = err
	} else {
		delete(l.links.wrongVersions, peer)
	}
}

// checkVersionsOfPeers ends the node if it can't speak with a peer that the other nodes still accept. Both nodes would
// get the lock table, and both would take over at the next failover (formats.md).
//
// The other nodes may accept any peer while they have not agreed on a version that this node speaks. Afterwards, a peer
// that is too old gets the table only if the active node has a link with that peer. Otherwise the old peer can't take over,
// and is no reason to end this node.
func (l *Loop) checkVersionsOfPeers() {
	if len(l.links.wrongVersions) == 0 || l.member.Role() == contract.Active {
		return
	}
	agreed := l.cfg.Store.Version() >= versions.Oldest
	for peer, err := range l.links.wrongVersions {
		getsTable := l.driver.activeReaches(peer)
		if !agreed || getsTable {
			l.fail(err.Error())
		}
	}
}

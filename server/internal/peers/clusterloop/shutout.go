package clusterloop

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/peers/transport"
)

// neededToShutOut returns the listed ids, and how many of those nodes must share a secret to shut another node out. Half
// of them suffice, so that one of two nodes can go on. In quorum mode they could not serve without a majority.
func (l *Loop) neededToShutOut() (listed []uint8, needed int) {
	for _, p := range l.peers {
		listed = append(listed, p.ID)
	}
	if l.cfg.Durability == contract.Quorum {
		return listed, len(listed)/2 + 1
	}
	return listed, (len(listed) + 1) / 2
}

// outdated tells operators what becomes of a link whose secret was removed.
func (l *Loop) outdated(e transport.Event) {
	if e.Err == nil {
		l.cfg.Log.Warn("shutting a peer out: it has only a cluster secret that was removed", slog.Int("peer", int(e.Peer)))
		return
	}
	link := &l.links.byPeer[e.Peer]
	text := fmt.Sprintf("that node has only a removed cluster secret, but still gets all locks, because it can't be shut out (%v): "+
		"correct the --cluster-secret-file that is wrong, or stop that node", e.Err)
	if text != link.notShutOut {
		link.notShutOut = text
		l.logDifference(e.Peer, text)
	}
}

// shutOut takes a peer's notice.
func (l *Loop) shutOut(now time.Duration, by uint8) {
	l.cfg.Log.Error("this node is shut out: a peer has removed its cluster secret", slog.Int("peer", int(by)))
	l.driver.shutOut(now)
}

func (l *Loop) shutOutProblems() []string {
	by, isShutOut := l.mesh.ShutOutBy()
	if !isShutOut {
		return nil
	}
	const text = "this node is shut out, and serves no clients, because node %d (%s) has removed its cluster secret: " +
		"give both nodes the same --cluster-secret-file, or stop this node"
	return []string{fmt.Sprintf(text, by, l.member.Addr(by))}
}

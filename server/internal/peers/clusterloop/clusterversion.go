package clusterloop

import (
	"context"
	"log/slog"

	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// passOnVersion makes the member's cluster version known to peers, and marks the state
// directory with it. Only the loop calls it.
func (l *Loop) passOnVersion() {
	version := l.member.Version()
	if int(l.version.Load()) == version {
		return
	}
	l.version.Store(int32(version))
	// A node without peers and without a log leaves nothing that an older release could misread.
	if l.Alone() || !l.cfg.Store.RaiseVersion(version) {
		return
	}
	go func() {
		err := l.cfg.Store.Remember(context.Background(), fencing.Pair{})
		if err != nil {
			l.cfg.Log.Warn("the cluster version can't be stored: it follows with the next epoch", slog.Any("error", err))
		}
	}()
}

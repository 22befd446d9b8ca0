package clusterloop

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/locktable"
)

const (
	// awaitInNewCluster is admit.Node.AwaitFor at a node's first start, when its peers are likely to be on their way.
	awaitInNewCluster = 25 * time.Second
	// awaitedEvery is how often the loop looks which peers hold the cluster version back.
	awaitedEvery = locktable.Time(100 * time.Millisecond)
)

// clusterVersion is the member's cluster version, for other goroutines.
type clusterVersion struct {
	current    atomic.Int32
	awaitedDue locktable.Time // of the loop: when passOnAwaited looks again
}

func (v *clusterVersion) get() int { return int(v.current.Load()) }

// set reports whether the version has changed. Only the loop calls it.
func (v *clusterVersion) set(version int) (changed bool) {
	changed = v.get() != version
	if changed {
		v.current.Store(int32(version))
	}
	return changed
}

// passOnVersion makes the member's cluster version known to clients and peers, and marks the state
// directory with it. Only the loop calls it.
func (l *Loop) passOnVersion() {
	version := l.member.Version()
	l.passOnAwaited(version)
	risen := l.version.set(version)
	l.node.SetVersion(version)
	if !risen {
		return
	}
	if l.writer != nil {
		l.writer.SetVersion(version)
	}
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

// passOnAwaited tells admission which peers the cluster version waits for.
func (l *Loop) passOnAwaited(version int) {
	if version >= versions.Values {
		return
	}
	now := l.node.Now()
	if now >= l.version.awaitedDue {
		l.version.awaitedDue = now + awaitedEvery
		l.admission.SetAwaited(l.awaited(), time.Duration(now))
	}
}

// awaited names the peers that keep an active node from offering values, because it does not reach them. It is ""
// if there are none.
func (l *Loop) awaited() string {
	couldRise := l.member.Version() < versions.Values && l.cfg.MaxVersion >= versions.Values
	if l.member.Role() != contract.Active || !couldRise {
		return ""
	}
	var names []string
	for _, p := range l.member.Status().Peers {
		if !p.Reachable {
			names = append(names, fmt.Sprintf("node %d (%s)", p.ID, p.Addr))
		}
	}
	return strings.Join(names, " and ")
}

// versionProblems says what the cluster lacks because of its version. Only the loop calls it.
func (l *Loop) versionProblems() (all []string) {
	if l.cfg.Accounts != nil && l.admission.ExpectedVersion() < versions.Values {
		all = append(all, "quotas count from zero after a failover, as the cluster version is below 3: upgrade and start all nodes")
	}
	awaited := l.awaited()
	if awaited != "" {
		all = append(all, "values and watches are refused until all nodes run at the same time, which raises the cluster version: start "+
			awaited+", or shorten --peers")
	}
	return all
}

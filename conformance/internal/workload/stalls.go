package workload

import (
	"bufio"
	"context"
	"fmt"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
)

// stall is a time in which a node was silent although it was meant to run. Its peers can't tell that from a partition,
// so without a quorum the cluster may have had two active nodes, or a stale standby (SPEC.md 12.6).
type stall struct {
	node     int
	from, to time.Duration
}

// pingEvery is well below suite.Stalled.
const pingEvery = 100 * time.Millisecond

// watch pings a node, and records its stalls. A stall of the suite counts too, because the nodes' links pass
// through the suite. Every node answers a ping in every state, if only with unknown-op (SPEC.md 12.3).
func (l *Workload) watch(node int) {
	for l.sleep(pingEvery) {
		l.ping(node)
	}
}

// ping pings over one connection, until that connection ends.
func (l *Workload) ping(node int) {
	nc, err := l.Dial(l.ctx, l.Nodes[node].Addr)
	if err != nil {
		return
	}
	defer func() { _ = nc.Close() }()
	defer context.AfterFunc(l.ctx, func() { _ = nc.Close() })()
	l.heardFrom(node, l.w.Now())
	defer l.heardFrom(node, history.Never)
	in := bufio.NewReader(lines.Bounded(nc, lines.MaxRead))
	for {
		_, err = fmt.Fprintln(nc, "P stall")
		if err != nil {
			return
		}
		_, err = in.ReadString('\n')
		if err != nil {
			return
		}
		l.heardFrom(node, l.w.Now())
		l.sleep(pingEvery)
	}
}

// heardFrom notes when a node has connected or answered, or Never for the end of its connection.
func (l *Workload) heardFrom(node int, at time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteSilence(node)
	l.heard[node] = at
}

// noteSilence records a stall if the node has been silent for too long. The caller holds the mutex.
func (l *Workload) noteSilence(node int) {
	from, now := l.heard[node], l.w.Now()
	for _, f := range l.faults {
		if f.Node == node && f.Resumed != 0 && f.Before-from < suite.Stalled {
			from = max(from, f.Resumed)
		}
	}
	if now-from > suite.Stalled {
		l.stalls = append(l.stalls, stall{node, from, now})
	}
}

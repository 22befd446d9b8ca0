package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// These tests crash the active node during a snapshot. checkRestored compares what a node then restores.

// entryByEntry sends each entry in a frame of its own, so that a crash can come between any two.
func entryByEntry(p *plan) { p.chunk = 1 }

// answered sends a request to the active node, and waits for an answer of the same kind.
func (w *world) answered(r request) *answer {
	w.t.Helper()
	sent := w.serving().ask(r)
	w.until("the request is answered", func() bool { return sent.answer != nil })
	if sent.answer.kind != r.op {
		w.t.Fatalf("%c %s is answered with %c %v", r.op, r.key, sent.answer.kind, sent.answer.code)
	}
	return sent.answer
}

// holdAllKinds fills the table with each kind of row. The rows of a shard need several entries, and most entries end
// between the three rows of one grant.
func (w *world) holdAllKinds() {
	n := w.serving()
	for i := range 200 {
		key := fmt.Sprintf("%0250d", i)
		tied := fmt.Sprintf("%s%016d", protocol.TieMark, i)
		token := w.answered(request{op: protocol.OpAcquire, key: key, nonce: tied, lease: time.Hour, value: "held"}).token
		w.answered(request{op: protocol.OpUntie, key: key, token: token})
		sh := n.proc.shardOf(key)
		sh.admit.SoftBreak(n.proc.Now(), []byte(key), token, "operator")
		sh.Settle()
		n.ask(request{op: protocol.OpAcquire, key: key, nonce: fmt.Sprint("waiter", i), lease: time.Hour})
	}
	for i := range 8 {
		key := fmt.Sprint("shared", i/2)
		w.answered(request{op: protocol.OpAcquire, key: key, nonce: fmt.Sprint("permit", i), lease: time.Hour, share: 2})
		key = fmt.Sprint("once", i)
		token := w.answered(request{op: protocol.OpAcquire, key: key, nonce: fmt.Sprint("job", i), lease: time.Hour}).token
		w.answered(request{op: protocol.OpFinish, key: key, token: token, lease: time.Hour, value: recordOf(token)})
		w.answered(request{op: protocol.OpCancel, key: key, nonce: fmt.Sprint("spent", i)})
	}
	w.run(moment)
}

// crashInSnapshot begins a snapshot, and ends the active node when it has sent that many entries to a standby. It
// reports false if the snapshot has no more entries than that.
func (w *world) crashInSnapshot(entries int) (interrupted bool) {
	active, sent, most := w.serving(), map[*node]int{}, 0
	const entryEnd = 4 // the first byte of a snapshot's last entry
	ended := false
	w.tap = func(_, to *node, payload []byte) {
		for _, e := range engineMessage(payload).GetEntries() {
			sent[to]++
			most = max(most, sent[to])
			ended = ended || e.GetData()[0] == entryEnd
		}
	}
	w.beginSnapshot()
	w.until("the entries are sent", func() bool { return most >= entries || ended })
	w.tap = nil
	active.kill()
	return !ended
}

// restoreAt restarts a node, which must then restore its table from a snapshot.
func (w *world) restoreAt(n *node) {
	w.t.Helper()
	before := w.counts["restored tables compared"]
	n.kill()
	n.start()
	w.until("the node has restored its table", func() bool { return w.counts["restored tables compared"] > before })
}

// After whichever entry the active node crashes, its successor adds all that the snapshot lacks.
func TestContinuedSnapshotIsWhole(t *testing.T) {
	for entries := 1; ; entries++ {
		w := startCluster(t, 1, 3, majority, noSnapshots, entryByEntry)
		w.holdAllKinds()
		if !w.crashInSnapshot(entries) {
			const withoutRows = 3 // the beginning, the cluster version and the end
			if entries <= withoutRows+shardCount {
				t.Errorf("the snapshot has only %d entries, so the rows of a shard fit into one", entries)
			}
			return
		}
		written := w.counts["snapshot written"]
		w.until("the successor has ended the snapshot", func() bool { return w.counts["snapshot written"] > written })
		w.run(10 * moment)
		w.restoreAt(w.nodes[2])
		for _, kind := range []string{"waiters", "shares", "values", "records", "unties", "soft breaks", "spent nonces"} {
			if w.counts["restored tables compared, of a continued snapshot with "+kind] == 0 {
				t.Errorf("after %d entries, no continued snapshot with %s was restored", entries, kind)
			}
		}
	}
}

// The successor can't read the first rows of the snapshot from its files. So it begins another snapshot, which
// also lets it write its log again.
func TestSnapshotWithRowsInLostFiles(t *testing.T) {
	for name, await := range map[string]func(w *world){
		"before the takeover": func(w *world) { w.run(5 * time.Millisecond) },
		"after the takeover":  func(w *world) { w.until("a node is active", func() bool { return w.serving() != nil }) },
	} {
		t.Run(name, func(t *testing.T) {
			w := startCluster(t, 1, 3, majority, noSnapshots, entryByEntry)
			w.holdAllKinds()
			if !w.crashInSnapshot(6) {
				t.Fatal("the snapshot has ended before the crash")
			}
			await(w)
			// The third node wins if it has got more entries than the second one.
			w.until("a node is elected", func() bool { return w.elected() != nil })
			successor := w.elected()
			successor.disk.damaged = true
			successor.loseFiles()
			w.until("the log is written again", func() bool { return !successor.proc.filesLost })
			if w.serving() != successor {
				t.Fatal("the node with the lost files is not active")
			}
			w.run(moment)
			w.restoreAt(successor)
		})
	}
}

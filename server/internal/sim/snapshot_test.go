package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// hold takes many locks at once, with keys of a length. It returns their requests.
func (w *world) hold(count, keyLength int) (all []*request) {
	n := w.serving()
	for i := range count {
		key := fmt.Sprintf("%0*d", keyLength, i)
		all = append(all, n.ask(request{op: protocol.OpAcquire, key: key, nonce: fmt.Sprint("n", i), lease: time.Hour}))
	}
	w.until("all are granted", func() bool { return all[count-1].answer != nil })
	return all
}

// beginSnapshot lets a node find its log too long. That is a standby if there is one: an active node would give up its role.
func (w *world) beginSnapshot() {
	active := w.serving()
	n := w.nodes[(active.id+1)%len(w.nodes)]
	n.setSpace(0, 1<<20)
	w.until("a snapshot begins", func() bool { return active.status().Compacting })
	n.setSpace(0, 1<<30)
}

// restoreFromSnapshot restarts a standby, and checks that it reads the table of the active node from its log.
func (w *world) restoreFromSnapshot() {
	w.t.Helper()
	active := w.serving()
	n := w.nodes[(active.id+1)%len(w.nodes)]
	n.kill()
	n.start()
	w.until("the node has its table", func() bool { return n.status().Complete })
	w.run(time.Second)
	if got, want := n.table(), active.table(); got != want {
		w.t.Errorf("the restored table differs: it has %d lines, and that of the active node %d", strings.Count(got, "\n"), strings.Count(want, "\n"))
	}
}

// noSnapshots takes none by itself, and leaves the role where it is.
func noSnapshots(p *plan) { p.snapshotAfter, p.tail, p.failback = 1<<30, 64<<10, -1 }

// The rows that were read together need several entries. No change may come between those.
func TestSnapshotOfLongRows(t *testing.T) {
	w := startCluster(t, 1, 3, majority, noSnapshots)
	held := w.hold(700, 250)
	w.beginSnapshot()
	n := w.serving()
	for i := 0; n.status().Compacting; i++ {
		for j := i; j < len(held); j += 20 {
			n.release(held[j].key, held[j].answer.token)
		}
		w.run(time.Millisecond)
	}
	w.run(time.Second)
	w.restoreFromSnapshot()
}

// However the role moves, the snapshot ends, is whole, and has no row twice.
func TestSnapshotOutlastsTheActiveNode(t *testing.T) {
	for name, move := range map[string]func(w *world, n *node){
		"handoff": func(w *world, n *node) {
			w.until("a handoff is possible", func() bool {
				_, err := n.proc.member.HandOff(n.proc.clock(), (n.id+1)%3)
				return err == nil
			})
		},
		"crash": func(_ *world, n *node) {
			n.kill()
			n.s.restart(n, failureTimeout)
		},
		"partition": func(w *world, n *node) {
			w.split(n.id, (n.id+1)%3)
			w.split(n.id, (n.id+2)%3)
			w.after(2*failureTimeout, w.healAll)
		},
	} {
		t.Run(name, func(t *testing.T) {
			const locks, rowBytes = 3000, 80
			w := startCluster(t, 1, 3, majority, noSnapshots)
			held := w.hold(locks, 50)
			w.beginSnapshot()
			w.run(10 * time.Millisecond)
			moves, before := 0, w.counts["compactions"]
			for n := w.serving(); w.counts["compactions"] == before; n = w.serving() {
				n.release(held[moves].key, held[moves].answer.token)
				last := n.proc
				move(w, n)
				w.until("another process is active", func() bool { return w.serving() != nil && w.serving().proc != last })
				if moves++; moves > 30 {
					t.Fatal("the snapshot does not end")
				}
				w.run(time.Duration(moves) * 2 * time.Millisecond)
			}
			w.healAll()
			w.calm()
			w.run(time.Second)
			if moves == 0 {
				t.Error("the snapshot has ended before the role moved")
			}
			// The files of a node also have what it has proposed in vain.
			size := min(w.nodes[0].proc.wal.Size(), w.nodes[1].proc.wal.Size(), w.nodes[2].proc.wal.Size())
			if size > locks*rowBytes*3/2 {
				t.Errorf("after %d moves the log has %d bytes", moves, size)
			}
			w.restoreFromSnapshot()
		})
	}
}

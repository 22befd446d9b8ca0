package tablefile

import (
	"sync"
	"sync/atomic"

	"github.com/stile-lock/stile/server/internal/core/cluster"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// mostTurns bounds the logs that wait for a disk which hangs.
const mostTurns = 4

// inbox is the cluster.Disk of a File. It is safe for concurrent use, and never waits for the disk.
type inbox struct {
	wake  func()
	flush atomic.Bool // somebody waits for one

	mu    sync.Mutex
	turns []turn
	note  cluster.Note
}

// turn is the change to another log.
type turn struct {
	log       *replication.Log
	continues bool
}

// Follow implements cluster.Disk.
func (in *inbox) Follow(log *replication.Log, continues bool) {
	in.mu.Lock()
	if !continues || len(in.turns) == mostTurns {
		in.turns, continues = nil, false
	}
	in.turns = append(in.turns, turn{log, continues})
	in.mu.Unlock()
	in.wake()
}

// Note implements cluster.Disk.
func (in *inbox) Note(n cluster.Note) {
	in.mu.Lock()
	in.note = n
	in.mu.Unlock()
	in.Flush()
}

// Flush implements cluster.Disk.
func (in *inbox) Flush() {
	if !in.flush.Swap(true) {
		in.wake()
	}
}

// take returns the turns since the last call, and the latest note.
func (in *inbox) take() (turns []turn, note cluster.Note) {
	in.mu.Lock()
	defer in.mu.Unlock()
	turns, in.turns = in.turns, nil
	return turns, in.note
}

func (in *inbox) hasTurns() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.turns) > 0
}

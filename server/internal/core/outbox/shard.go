package outbox

import (
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/admit"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/history"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// Shard appends the changes of one shard of the lock table to the replication log, and says which position in that log
// an answer waits for. Its methods must not be called concurrently with each other, or with those of the table.
type Shard struct {
	// Log is nil while the changes are not replicated. Only SetLog changes it.
	Log *replication.Log
	// Pos is the position of the shard's last record in the log. An answer depends only on the keys of its own shard,
	// so it need not wait for the later records of other shards.
	Pos uint64

	durability contract.Durability
	admit      *admit.Shard
	history    *history.Recorder
	host       Host
	logGrew    bool               // since the last call of LogGrew
	dropped    []locktable.Effect // new grants that no connection has taken
}

// Host has the connections and the clock of a [Shard].
type Host interface {
	// Answer puts the answer of each effect into the outbox of its connection, or else calls NoteDropped. The changes are
	// those that the table has made with these effects, and are in the log already.
	Answer(changes []locktable.Change, effects []locktable.Effect)
	Now() locktable.Time
}

// NewShard returns a shard without a log.
func NewShard(marks *Marks, admission *admit.Shard, recorder *history.Recorder, host Host) Shard {
	return Shard{durability: marks.durability, admit: admission, history: recorder, host: host}
}

// SetLog begins a term with its log, or ends the term if the log is nil.
//
// An answer of the new term may tell of a change from an earlier term. So it waits at least for the log's first record,
// which a standby can only have together with the table that the term began with.
func (s *Shard) SetLog(log *replication.Log) {
	s.Log = log
	s.Pos = 1
	s.history.Discard()
}

// Deliver is due after each call of the table. It appends the table's changes to the log, and then gives the host the
// answers to acquires. It undoes each grant that no connection takes, which may grant the key to the next waiter, and so on.
func (s *Shard) Deliver() {
	for {
		changes := s.admit.Table.Changes()
		if len(changes) > 0 && s.Log != nil {
			s.Pos = s.Log.AppendChanges(changes)
			s.history.Logged(changes, s.Pos)
			s.logGrew = true
		}
		effects := s.admit.Effects()
		if len(changes) == 0 && len(effects) > 0 {
			s.barrier()
		}
		if len(changes) > 0 || len(effects) > 0 {
			s.host.Answer(changes, effects)
		}
		if len(s.dropped) == 0 {
			return
		}
		s.undoDropped()
	}
}

// Sightings returns the answers to watches. They tell of the table after all its changes, so Deliver must come first.
func (s *Shard) Sightings() []locktable.Sighting {
	sightings := s.admit.Table.Sightings()
	if len(sightings) > 0 {
		s.barrier()
	}
	return sightings
}

// PosOfAnswer returns the position that the answer to an acquire or a watch waits for. It is 0 for a redirect, and for a
// refusal that says nothing about the table.
func (s *Shard) PosOfAnswer(kind locktable.Kind, code protocol.Code) uint64 {
	if kind == locktable.Moved || !TellsOfTable(code) {
		return 0
	}
	return s.Pos
}

// PosOfChange returns the position that the answer to a release, keep, cancel, finish or untie waits for. Deliver must
// come first. before is what Pos was before the request, and code is that of the refusal, or 0.
func (s *Shard) PosOfChange(before uint64, code protocol.Code) uint64 {
	if !TellsOfTable(code) {
		return 0
	}
	if s.Pos == before {
		s.barrier()
	}
	return s.Pos
}

// TellsOfTable reports whether an answer with the code says something about the lock table. An answer that is no refusal
// has the code 0.
func TellsOfTable(code protocol.Code) bool {
	return code == 0 || code == protocol.CodeNotHeld || code == protocol.CodeSpent || code == protocol.CodeSuperseded
}

// barrier gives an answer that has changed nothing a new record to wait for, in quorum mode. Another node may have become
// active and changed the table, and this node may not know that yet. If a majority commits the new record, this node was
// still the active one when it made the answer.
func (s *Shard) barrier() {
	if s.durability == contract.Quorum && s.Log != nil {
		s.Pos = s.Log.Barrier()
		s.logGrew = true
	}
}

// LogGrew reports whether the shard has appended to the log since the last call. The caller must then wake the log's readers.
func (s *Shard) LogGrew() bool {
	grew := s.logGrew
	s.logGrew = false
	return grew
}

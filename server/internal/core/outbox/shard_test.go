package outbox

import (
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/accounts"
	"github.com/stile-lock/stile/server/internal/core/admit"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/history"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// activeShard returns the shard of an active node. Its log has the record that a term begins with.
func activeShard(durability contract.Durability) *Shard {
	token := uint64(0)
	table := locktable.New(locktable.Config{
		DefaultLease: time.Minute, MaxLease: time.Hour, MaxFinished: 10, MaxWaitersPerKey: 10, Record: true,
		NextToken: func() (uint64, bool) { token++; return token, true },
	})
	node := admit.New(admit.Config{MaxWaiters: 10, MaxWatchers: 10, MaxConnections: 10, Shards: 1, Accounts: accounts.NewRegistry()})
	s := NewShard(NewMarks(durability), node.NewShard(table), new(history.Recorder))
	s.SetLog(replication.NewLog(replication.Epoch{N: 1}, replication.Position{}, 0))
	s.Log.Barrier()
	return &s
}

// acquire asks for the key "k", and returns the answers.
func (s *Shard) acquire(session locktable.Session, wait time.Duration) []locktable.Effect {
	s.admit.Acquire(1, &admit.Request{Request: protocol.Request{Key: []byte("k"), Wait: wait}, Session: session, Read: 1})
	_, effects := s.Collect()
	return effects
}

func TestOnlyQuorumModeHasBarriers(t *testing.T) {
	for durability, perAnswer := range map[contract.Durability]uint64{contract.Standbys: 0, contract.Disk: 0, contract.Quorum: 1} {
		s := activeShard(durability)
		want := s.Log.Pos()
		check := func(what string, pos, records uint64) {
			t.Helper()
			want += records
			grew := s.LogGrew()
			if pos != want || s.Log.Pos() != want || grew != (records > 0) {
				t.Errorf("durability %d: %s waits for %d of %d records, want %d; the log grew: %t", durability, what, pos, s.Log.Pos(), want, grew)
			}
		}
		s.acquire(1, protocol.NoQueue)
		check("a grant", s.PosOfAnswer(locktable.Granted, 0), 1)

		s.acquire(2, protocol.NoQueue)
		check("a timeout", s.PosOfAnswer(locktable.TimedOut, 0), perAnswer)

		s.admit.Watch(1, &admit.Request{Request: protocol.Request{Key: []byte("k"), Wait: protocol.NoQueue}, Session: 2})
		s.Sightings()
		check("a watch", s.PosOfAnswer(locktable.Seen, 0), perAnswer)

		check("not-held", s.PosOfChange(s.Pos, protocol.CodeNotHeld), perAnswer)

		before := s.Pos
		s.admit.Table.Release(1, []byte("k"), 1)
		s.Collect()
		check("a release", s.PosOfChange(before, 0), 1)
	}
}

func TestAnswersThatTellNothingOfTheTableDoNotWait(t *testing.T) {
	s := activeShard(contract.Quorum)
	for what, pos := range map[string]uint64{
		"a redirect":        s.PosOfAnswer(locktable.Moved, 0),
		"a refused acquire": s.PosOfAnswer(locktable.Refused, protocol.CodeNoActive),
		"a refused keep":    s.PosOfChange(s.Pos, protocol.CodeNoActive),
	} {
		if pos != 0 {
			t.Errorf("%s waits for %d", what, pos)
		}
	}
}

func TestDroppedGrantGoesToTheNextWaiter(t *testing.T) {
	s := activeShard(contract.Standbys)
	grant := s.acquire(1, protocol.NoQueue)[0]
	repeated := grant
	repeated.Repeat = true
	s.NoteDropped(&repeated)
	s.NoteDropped(&s.acquire(2, protocol.NoQueue)[0])
	if s.HasDropped() {
		t.Fatal("a repeated grant or a timeout is to be undone")
	}
	s.acquire(2, time.Minute)
	s.NoteDropped(&grant)
	s.UndoDropped(1)
	_, effects := s.Collect()
	if s.HasDropped() || len(effects) != 1 || effects[0].Kind != locktable.Granted || effects[0].Session != 2 {
		t.Errorf("the undo has the effects %+v", effects)
	}
}

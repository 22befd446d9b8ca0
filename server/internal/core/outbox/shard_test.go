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

// testShard is its own host.
type testShard struct {
	Shard
	gone     locktable.Session // its connection takes no answers
	answered []locktable.Effect
}

func (s *testShard) Now() locktable.Time { return 1 }

func (s *testShard) Answer(_ []locktable.Change, effects []locktable.Effect) {
	for _, e := range effects {
		if e.Session == s.gone {
			s.NoteDropped(&e)
		} else {
			s.answered = append(s.answered, e)
		}
	}
}

// activeShard returns the shard of an active node. Its log has the record that a term begins with.
func activeShard(durability contract.Durability) *testShard {
	token := uint64(0)
	table := locktable.New(locktable.Config{
		DefaultLease: time.Minute, MaxLease: time.Hour, MaxFinished: 10, MaxWaitersPerKey: 10, Record: true,
		NextToken: func() (uint64, bool) { token++; return token, true },
	})
	node := admit.New(admit.Config{MaxWaiters: 10, MaxWatchers: 10, MaxConnections: 10, Shards: 1, Accounts: accounts.NewRegistry()})
	s := new(testShard)
	s.Shard = NewShard(NewMarks(durability), node.NewShard(table), new(history.Recorder), s)
	s.SetLog(replication.NewLog(replication.Epoch{N: 1}, replication.Position{}, 0))
	s.Log.Barrier()
	return s
}

// acquire asks for the key "k".
func (s *testShard) acquire(session locktable.Session, wait time.Duration) {
	s.admit.Acquire(1, &admit.Request{Request: protocol.Request{Key: []byte("k"), Wait: wait}, Session: session, Read: 1})
	s.Deliver()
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
		s.Deliver()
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
	s.acquire(1, protocol.NoQueue)
	repeated := s.answered[0]
	repeated.Repeat = true
	s.NoteDropped(&repeated)
	s.gone = 2
	s.acquire(2, protocol.NoQueue)
	s.acquire(2, time.Minute)
	s.acquire(3, time.Minute)
	if len(s.answered) != 1 {
		t.Fatalf("a repeated grant or a timeout was undone: %+v", s.answered)
	}
	s.admit.Table.Release(1, []byte("k"), 1)
	s.Deliver()
	if len(s.answered) != 2 || s.answered[1].Kind != locktable.Granted || s.answered[1].Session != 3 {
		t.Errorf("the answers are %+v, want a grant to the waiter behind the one that is gone", s.answered)
	}
}

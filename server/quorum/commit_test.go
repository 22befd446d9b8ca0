package quorum

import (
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/contract"
	"github.com/stile-lock/stile/server/locktable"
	"github.com/stile-lock/stile/server/replication"
)

// singleNode is the Environment and the Table of a member without peers and without shards. The simulator has
// everything else that needs a member.
type singleNode struct {
	Environment
	Table
	t       *testing.T
	member  *Member
	answers []func() // to the member's requests, which must not call it back
}

func (n *singleNode) Write(uint64, []byte) {
	n.answers = append(n.answers, func() { n.member.Written(n.member.now) })
}

func (n *singleNode) TakeEpoch(op uint64, above uint32, _ bool) {
	n.answers = append(n.answers, func() { n.member.TookEpoch(n.member.now, op, replication.Epoch{N: above + 1}, 0, nil) })
}

func (n *singleNode) Fail(reason string)                      { n.t.Fatal(reason) }
func (*singleNode) Wake(time.Duration)                        {}
func (*singleNode) Log(slog.Level, string, []slog.Attr)       {}
func (*singleNode) Now() locktable.Time                       { return 0 }
func (*singleNode) Shards() int                               { return 0 }
func (*singleNode) SetLog(*replication.Log)                   {}
func (*singleNode) SetMode(contract.Mode, string)             {}
func (*singleNode) UseTokens(replication.Epoch, uint32, bool) {}
func (*singleNode) Committed(uint64)                          {}

// activeMember returns a member that has committed all its changes.
func activeMember(t *testing.T) *Member {
	state, err := Load([][]byte{AppendID(nil, NewID(0, 1))})
	if err != nil {
		t.Fatal(err)
	}
	n := &singleNode{t: t}
	cfg := Config{Peers: contract.List{{Addr: "node:1"}}, Heartbeat: 200 * time.Millisecond, FailureTimeout: time.Second}
	n.member = New(cfg, n, n, state, 0)
	for range 10 {
		n.member.Tick(n.member.now + cfg.Heartbeat)
		for i := 0; i < len(n.answers); i++ {
			n.answers[i]()
		}
		n.answers = nil
	}
	if !n.member.Engine().Settled {
		t.Fatalf("the member's status is %+v", n.member.Status())
	}
	return n.member
}

// tinyParts is a table that yields one row at a time. A real one needs 256 locks for each part.
type tinyParts struct {
	left int
	at   uint64
}

func (p *tinyParts) Rows(_ int, buf []byte) (rows []byte, at uint64, more bool) {
	p.left--
	row := replication.Record{Kind: replication.TableChange, Change: locktable.Change{Kind: locktable.TokenSeen, Token: 1}}
	return replication.AppendRecord(buf, &row), p.at, p.left > 0
}

// After a burst of changes, an urgent snapshot owes many parts, and no change comes between those.
func TestManyPartsAtOnceAreNoLivelock(t *testing.T) {
	m := activeMember(t)
	parts := &tinyParts{left: 5000, at: m.table.log.Pos()}
	m.table.snap = &snapshot{rows: parts, at: parts.at, more: true, owed: math.MaxInt}
	m.propose()
	if parts.left > 0 {
		t.Errorf("%d parts were not proposed", parts.left)
	}
}

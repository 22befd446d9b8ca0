package quorum

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

const testHeartbeat = 200 * time.Millisecond

var (
	singleList = contract.List{{Addr: "node:1"}}
	threeNodes = contract.List{{ID: 0, Addr: "node:1"}, {ID: 1, Addr: "node:2"}, {ID: 2, Addr: "node:3"}}
)

// singleNode is the Environment and the Table of a member without peers and without shards. The simulator has
// everything else that needs a member.
type singleNode struct {
	Environment
	Table
	t       *testing.T
	member  *Member
	now     Time
	answers []func() // to the member's requests, which must not call it back
	failed  func(reason string)

	batches [][]byte // the log on the disk
	logged  []string

	epochRequests []epochRequest
	holdsEpochs   bool     // the test answers the requests for epochs
	used          []uint32 // the epochs that the table has got for its tokens
}

type epochRequest struct {
	op    uint64
	above uint32
}

func (n *singleNode) Write(_ uint64, batch []byte) {
	n.batches = append(n.batches, slices.Clone(batch))
	n.answers = append(n.answers, func() { n.member.Written(n.now) })
}

func (n *singleNode) TakeEpoch(op uint64, above uint32, _ bool) {
	request := epochRequest{op, above}
	n.epochRequests = append(n.epochRequests, request)
	if !n.holdsEpochs {
		n.answers = append(n.answers, func() { n.answerEpoch(request, nil) })
	}
}

// answerEpoch answers with the lowest epoch that the request allows.
func (n *singleNode) answerEpoch(request epochRequest, err error) {
	n.member.TookEpoch(n.now, request.op, replication.Epoch{N: request.above + 1}, 0, err)
}

func (n *singleNode) UseTokens(e replication.Epoch, _ uint32, _ bool) { n.used = append(n.used, e.N) }
func (n *singleNode) Log(_ slog.Level, text string, _ []slog.Attr)    { n.logged = append(n.logged, text) }
func (n *singleNode) Fail(reason string)                              { n.failed(reason) }

func (*singleNode) Dial(uint8, string)            {}
func (*singleNode) Wake(time.Duration)            {}
func (*singleNode) Now() locktable.Time           { return 0 }
func (*singleNode) Shards() int                   { return 0 }
func (*singleNode) SetLog(*replication.Log)       {}
func (*singleNode) SetMode(contract.Mode, string) {}
func (*singleNode) Committed(uint64)              {}

// newSingleNode returns a node with an empty log, whose member has not started yet.
func newSingleNode(t *testing.T) *singleNode {
	return &singleNode{t: t, batches: [][]byte{AppendID(nil, NewID(0, 1))}, failed: func(reason string) { t.Fatal(reason) }}
}

// activeNode returns a node that has committed all its changes.
func activeNode(t *testing.T) *singleNode {
	n := newSingleNode(t)
	n.start(replication.Epoch{})
	if !n.member.Engine().Settled {
		t.Fatalf("the member's status is %+v", n.member.Status())
	}
	return n
}

// start starts a member from the log and from the epoch in the epoch file, and gives it time to become active.
func (n *singleNode) start(known replication.Epoch) {
	cfg := Config{Peers: singleList, Heartbeat: testHeartbeat, FailureTimeout: time.Second, Known: known}
	n.answers = nil
	n.member = New(cfg, n, n, n.stored(), n.now)
	n.run(10 * testHeartbeat)
}

// run lets time pass, and answers the member's requests after each heartbeat.
func (n *singleNode) run(d time.Duration) {
	for range d / testHeartbeat {
		n.now += testHeartbeat
		n.member.Tick(n.now)
		for i := 0; i < len(n.answers); i++ {
			n.answers[i]()
		}
		n.answers = nil
	}
}

func (n *singleNode) stored() State {
	n.t.Helper()
	state, err := load(n.batches)
	if err != nil {
		n.t.Fatal(err)
	}
	return state
}

// storedKinds returns the kind of each entry on the disk.
func (n *singleNode) storedKinds() (kinds []byte) {
	for _, e := range n.stored().entries {
		kinds = append(kinds, kindOf(e))
	}
	return kinds
}

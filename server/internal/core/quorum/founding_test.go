package quorum

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/contract"
)

// founder is the first of three nodes. The other two only say that they are empty.
type founder struct {
	*singleNode
	sent []*pb.Message // of the engine
}

func (f *founder) Send(_ uint8, payload []byte) {
	if payload[0] == payloadRaft {
		must(decodeRaft(payload, func(msg *pb.Message) { f.sent = append(f.sent, msg) }))
	}
}

// A node that has voted is no longer empty. If the founder lost power before it had stored the members, no node would
// know them, and none could found the cluster again. The clock of a real process begins near zero, unlike the simulator's.
func TestFounderStoresTheMembersBeforeItAsksForVotes(t *testing.T) {
	f := &founder{singleNode: newSingleNode(t)}
	f.now = time.Millisecond
	cfg := Config{Peers: threeNodes, Heartbeat: testHeartbeat, FailureTimeout: time.Second}
	f.member = New(cfg, f, f, f.stored(), f.now)
	for _, p := range threeNodes[1:] {
		hello := heartbeat{ID: NewID(p.ID, 1), Empty: true, Role: contract.Joining, Peers: threeNodes.String()}
		must(f.member.LinkUp(f.now, p.ID, true, 1, hello.append(nil)))
		must(f.member.LinkUp(f.now, p.ID, false, 1, hello.append(nil)))
	}
	if len(f.sent) > 0 {
		t.Fatalf("the founder sends %v before its write has ended", f.sent[0])
	}
	f.run(testHeartbeat)
	if len(f.sent) == 0 {
		t.Fatal("the founder asks for no votes")
	}
	if request := f.sent[0]; request.GetTerm() <= request.GetLogTerm() {
		t.Errorf("the founder asks for votes in a term that its log has already: %v", request)
	}
}

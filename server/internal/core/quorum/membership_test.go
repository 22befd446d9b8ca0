package quorum

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A node that is still reading the log must not judge its list of peers by members that have been replaced since.
func TestListIsComparedWhenTheNodeHasCaughtUp(t *testing.T) {
	var members membership
	for i, step := range []struct {
		newMembers             bool
		applied, leaderApplied uint64
		due                    bool
	}{
		{false, 1, 1, false}, // State.Check has compared the members that the log begins with
		{true, 5, 10, false},
		{false, 9, 15, false},
		{false, 10, 20, true}, // the node need not catch up with a leader that is always ahead
		{false, 20, 20, false},
		{true, 21, 30, false},
		{false, 30, 30, true},
	} {
		if step.newMembers {
			members.set(new(pb.ConfState))
		}
		if due := members.takeCheck(step.applied, step.leaderApplied); due != step.due {
			t.Fatalf("step %d: the comparison is due: %t, want %t", i, due, step.due)
		}
	}
}

// The engine has two encodings for a change of the members.
func TestBothEncodingsOfAChangeAreRead(t *testing.T) {
	added := pb.ConfChange{Type: pb.ConfChangeAddNode.Enum(), NodeId: new(NewID(1, 1))}
	for kind, change := range map[pb.EntryType]proto.Message{pb.EntryConfChange: &added, pb.EntryConfChangeV2: added.AsV2()} {
		data, err := proto.Marshal(change)
		if err != nil {
			t.Fatal(err)
		}
		n := activeNode(t)
		n.storeCommitted(kind, data)
		state := n.stored()
		if err := state.Check(threeNodes[:2], 0); err != nil {
			t.Errorf("%v: the second node is no member: %v", kind, err)
		}
	}
}

package quorum

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// engine is the node of go.etcd.io/raft, with what it last said of itself in a Ready. The Raft node may be
// ahead of this copy. The rules read the copy, because the table has followed only what a Ready has said.
type engine struct {
	*raft.RawNode

	role   raft.StateType
	leader uint64 // identity, 0: none
	term   uint64
	commit uint64

	ledTerm  uint64 // the last term in which this member was the leader
	lostTerm uint64 // the last of those terms in which it has stepped down
	tickedAt Time
}

// start replaces the Raft node with one that begins from the stored state.
func (e *engine) start(hard *pb.HardState, cfg *raft.Config) {
	node, err := raft.NewRawNode(cfg)
	must(err)
	e.RawNode = node
	e.noteHard(hard)
}

func (e *engine) noteHard(hard *pb.HardState) { e.term, e.commit = hard.GetTerm(), hard.GetCommit() }

// noteRole reports whether this member has become the leader, or has ceased to be it. The term of the same
// Ready must be noted first.
func (e *engine) noteRole(s raft.SoftState, now Time) (elected, deposed bool) {
	led := e.leads()
	e.role, e.leader = s.RaftState, s.Lead
	elected = e.leads() && !led
	deposed = led && !e.leads()
	if elected {
		e.ledTerm, e.tickedAt = e.term, now
	}
	if deposed {
		e.lostTerm = e.ledTerm
	}
	return elected, deposed
}

func (e *engine) leads() bool { return e.role == raft.StateLeader }

// forgetLeader lets a follower vote for others at once. It reports whether the follower had a leader.
func (e *engine) forgetLeader() bool {
	if e.role != raft.StateFollower || e.leader == 0 {
		return false
	}
	_ = e.ForgetLeader()
	e.leader = 0
	return true
}

// tickDue reports whether the last tick is an interval old, or came before the process was paused.
func (e *engine) tickDue(now, interval, resumedAt Time) bool {
	return now-e.tickedAt >= interval || e.tickedAt < resumedAt
}

// tick has the leader send its heartbeats to the members.
func (e *engine) tick(now Time, members []uint64) {
	e.tickedAt = now
	// After a snapshot the engine sends a member nothing until it learns the outcome. A
	// snapshot is only a position here, so sending it again costs nothing.
	for _, id := range members {
		e.ReportSnapshot(id, raft.SnapshotFailure)
	}
	e.Tick()
}

// beat has the leader send heartbeats between two ticks.
func (e *engine) beat() { e.stepLocal(pb.MsgBeat) }

// resign makes the leader a follower, as if no majority had answered.
func (e *engine) resign() {
	// The first check only begins a period of the engine, in which nobody has answered yet.
	e.stepLocal(pb.MsgCheckQuorum)
	e.stepLocal(pb.MsgCheckQuorum)
}

func (e *engine) stepLocal(kind pb.MessageType) {
	_ = e.Step(&pb.Message{Type: kind.Enum(), From: new(raft.LocalAppendThread)})
}

// logger drops what the engine logs: the member logs what concerns people.
type logger struct{}

func (logger) Debug(...any)            {}
func (logger) Debugf(string, ...any)   {}
func (logger) Info(...any)             {}
func (logger) Infof(string, ...any)    {}
func (logger) Warning(...any)          {}
func (logger) Warningf(string, ...any) {}
func (logger) Error(...any)            {}
func (logger) Errorf(string, ...any)   {}
func (logger) Fatal(v ...any)          { panic(fmt.Sprint(v...)) }
func (logger) Fatalf(s string, v ...any) {
	panic(fmt.Sprintf(s, v...))
}
func (logger) Panic(v ...any)            { panic(fmt.Sprint(v...)) }
func (logger) Panicf(s string, v ...any) { panic(fmt.Sprintf(s, v...)) }

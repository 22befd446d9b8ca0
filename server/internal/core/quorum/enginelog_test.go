package quorum

import (
	"os"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

// raft.Storage demands one entry at least, and engineLog.Entries has none while it reads the disk. These tests pin
// what the engine makes of that.

func TestEngineIsTheOneThatWasRead(t *testing.T) {
	const read = "go.etcd.io/raft/v3 v3.7.0\n"
	required, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(strings.ReplaceAll(string(required), "\r", ""), read) {
		t.Error("the engine has changed: check that only maybeSendAppend asks Storage.Entries for applied entries, " +
			"and that it and raftLog.slice tolerate none; then put the new version here")
	}
}

func TestEngineWaitsForEntriesOnTheDisk(t *testing.T) {
	const self, other, last = 1, 2, 100
	start := base(1)
	start.ConfState = &pb.ConfState{Voters: []uint64{self, other}}
	log := &engineLog{State: State{base: start, hard: hard(1, last), version: versions.Oldest}}
	var all []*pb.Entry
	for index := uint64(2); index <= last; index++ {
		all = append(all, change(1, index))
		log.add(change(1, index))
	}
	log.trim(2000, last)
	engine, err := raft.NewRawNode(&raft.Config{
		ID: self, ElectionTick: 2, HeartbeatTick: 1, Storage: log, Applied: last,
		MaxSizePerMsg: maxEntry, MaxInflightMsgs: 256, Logger: logger{},
	})
	if err != nil {
		t.Fatal(err)
	}
	// settle does what the engine asks for, and returns what it sends.
	settle := func() (sent []*pb.Message) {
		for engine.HasReady() {
			rd := engine.Ready()
			for _, e := range rd.Entries {
				log.add(e)
			}
			sent = append(sent, rd.Messages...)
			engine.Advance(rd)
		}
		return sent
	}
	receive := func(msg *pb.Message) []*pb.Message {
		msg.From, msg.To, msg.Term = new(uint64(other)), new(uint64(self)), new(uint64(2))
		err := engine.Step(msg)
		if err != nil {
			t.Fatal(err)
		}
		return settle()
	}
	err = engine.Campaign()
	if err != nil {
		t.Fatal(err)
	}
	settle()
	receive(&pb.Message{Type: pb.MsgVoteResp.Enum()})

	// The other member has the log up to entry 5. The engine asks once while it probes, and again while it replicates.
	sent := receive(&pb.Message{Type: pb.MsgAppResp.Enum(), Reject: new(true), Index: new(uint64(last)), RejectHint: new(uint64(5)), LogTerm: new(uint64(1))})
	sent = append(sent, receive(&pb.Message{Type: pb.MsgAppResp.Enum(), Index: new(uint64(5))})...)
	for _, msg := range sent {
		if msg.GetType() != pb.MsgApp || msg.GetIndex() != 5 || len(msg.GetEntries()) > 0 {
			t.Fatalf("without the entries, the engine sends %v", msg)
		}
	}
	if !slices.Equal(log.wanted, []uint64{6}) {
		t.Fatalf("these entries are to be read: %v", log.wanted)
	}

	log.addPage(all[4:log.older.last-1], 0)
	next := uint64(6)
	for range 3 {
		for _, msg := range receive(&pb.Message{Type: pb.MsgHeartbeatResp.Enum()}) {
			for _, e := range msg.GetEntries() {
				if e.GetIndex() != next {
					t.Fatalf("the engine sends entry %d, want %d", e.GetIndex(), next)
				}
				next++
			}
		}
	}
	if next <= last {
		t.Errorf("the engine has sent the entries before %d only", next)
	}
}

package quorum

import (
	"runtime"
	"testing"
	"time"
	"weak"

	pb "go.etcd.io/raft/v3/raftpb"
)

// An entry that was read from the files shares its memory with a whole batch. Nothing may refer to it once it is applied.
func TestAppliedEntryLeavesTheMemory(t *testing.T) {
	r := newRestoring(t)
	r.member.table.complete = true
	r.run([]step{lock("a")})
	data := make([]byte, entryHeader, maxEntry)
	data[0] = entryRecords
	memory := weak.Make(&data[0])
	if err := r.member.applyRecords(&pb.Entry{Data: append(data, r.changes...)}); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if memory.Value() != nil {
		t.Error("the member keeps the entry in memory")
	}
	r.wantTableOfWriter()
}

// The memory for the changes of an entry does not grow with the log.
func TestEntriesShareTheMemoryForTheirChanges(t *testing.T) {
	r := newRestoring(t)
	r.run([]step{lock("a")})
	for range 100 {
		r.apply(entryRecords, r.changes)
		r.changes = nil
		r.run([]step{keep(time.Hour)})
	}
	if kept := cap(r.member.table.changes.all); kept > 10 {
		t.Errorf("the member keeps memory for %d changes, and each entry had one", kept)
	}
}

package quorum

import (
	"encoding/binary"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/stile-lock/stile/server/internal/core/replication"
)

// storeCommitted appends a committed entry to the log on the disk.
func (n *singleNode) storeCommitted(kind pb.EntryType, data []byte) {
	state := n.stored()
	term, index := state.hard.GetTerm(), state.last()+1
	batch := appendEntry(nil, &pb.Entry{Term: &term, Index: &index, Type: &kind, Data: data})
	n.batches = append(n.batches, appendHard(batch, &pb.HardState{Term: &term, Commit: &index}))
}

// A node that skipped such an entry would go on with other locks or other members than its cluster has.
func TestUnreadableEntryEndsTheProcess(t *testing.T) {
	header := func(kind byte) []byte { return binary.BigEndian.AppendUint64([]byte{kind}, 0) }
	for name, c := range map[string]struct {
		kind pb.EntryType
		data []byte
		want string
	}{
		"unknown kind":  {pb.EntryNormal, header(entryVersion + 1), "an entry that can't be read: unknown kind"},
		"bad record":    {pb.EntryNormal, append(header(entryRecords), 0xFF), "an entry that can't be read"},
		"configuration": {pb.EntryConfChangeV2, []byte{0xFF}, "a configuration that can't be read"},
	} {
		t.Run(name, func(t *testing.T) {
			n := activeNode(t)
			n.storeCommitted(c.kind, c.data)
			why := ""
			n.failed = func(reason string) { why = reason }
			n.start(replication.Epoch{})
			if !strings.Contains(why, c.want) {
				t.Errorf("the node gives up with %q, want %q", why, c.want)
			}
		})
	}
}

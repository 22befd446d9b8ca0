package cluster

import (
	"fmt"
	"os"
	"path/filepath"
)

// restartedNotCopied is a cluster whose restarted standbys get only the later changes, until another node becomes active.
// Its election prefers a standby with the whole table. So it loses the table if node 1 falls silent after both standbys
// have restarted and joined it. The front can't change what the nodes replicate, so it leaves marks, as for emptyNodeElected.
const restartedNotCopied = "restarted-not-copied"

func (f *front) lackMark(index int) string {
	return filepath.Join(filepath.Dir(f.dir), fmt.Sprintf("%d-lacks-the-table", index))
}

// beginToJoin is called before the node starts.
func (f *front) beginToJoin() {
	_ = os.Remove(f.lackMark(f.index))
	f.joins = f.hasRunBefore()
	if f.standby() {
		f.watches = true
		go f.watch(f.peers[0])
	}
}

// followRole is called for each answer of the node. The caller holds the mutex.
func (f *front) followRole(answer []string) {
	// A node that starts during a pause of node 1 may redirect to node 1 without having joined it.
	hasJoined := answer[0] == "M" && f.heard.After(f.began)
	hasTakenOver := answer[0] == "A" && !f.moved.IsZero()
	switch {
	case hasJoined && f.joins:
		f.joins = false
		if answer[3] == f.peers[0] {
			_ = os.WriteFile(f.lackMark(f.index), nil, 0o644)
		}
	case hasTakenOver:
		second := os.Remove(f.lackMark(2))
		third := os.Remove(f.lackMark(3))
		bothLacked := second == nil && third == nil
		if bothLacked && f.silent() {
			_ = os.WriteFile(f.lossMark(), nil, 0o644)
		}
	}
}

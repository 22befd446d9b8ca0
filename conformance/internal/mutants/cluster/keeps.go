package cluster

import "strings"

// These clusters confirm a keep and lose it. The front of node 1 answers the keep in the place of its node.
const (
	// mergeUndoesKeeps loses the keeps of a partition, like a merge in which the other side's locks overwrite all.
	mergeUndoesKeeps = "merge-undoes-keeps"
	// keepsAfterHandoff goes on answering keeps while it stops, although its successor has the table.
	keepsAfterHandoff = "keeps-after-handoff"
)

// lostKeep returns the answer to a keep that the node never sees, or "". The caller holds the mutex.
func (f *front) lostKeep(request []string) string {
	loses := f.fault == mergeUndoesKeeps && f.silent() || f.fault == keepsAfterHandoff && f.stopping
	if !loses || f.standby() || request[0] != "K" {
		return ""
	}
	return strings.Join(request, " ")
}

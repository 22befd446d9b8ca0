package raftlog

import "math/rand/v2"

// ForceNewCluster makes a stopped node found a new cluster with its locks when it starts again. It
// returns the position at which the log ends.
//
// prepare, if not nil, is called right before the log changes. repeated says that an earlier call has changed the
// log, and that the node has founded no cluster since.
func ForceNewCluster(stateDir string, prepare func(repeated bool) error) (position string, err error) {
	l, err := read(stateDir, "use another node")
	if err != nil {
		return "", err
	}
	defer func() { _ = l.wal.Close() }() // Append has synced all that counts
	batch, err := l.state.ForceNewCluster(rand.Uint64())
	if err != nil {
		return "", err
	}
	if prepare != nil {
		err = prepare(l.state.Detached())
	}
	if err != nil {
		return "", err
	}
	return l.state.Position(), l.wal.Append(0, batch)
}

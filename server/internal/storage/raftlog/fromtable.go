package raftlog

import (
	"errors"
	"math/rand/v2"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/core/quorum"
	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// draftDir is the directory in which Begin writes a log. It is on the log's volume, and no node reads it.
const draftDir = "draft"

// Begin gives a state directory without a log one that has a table of sync mode. The node then founds a new cluster.
//
// The log appears in one step, when it is whole and on the disk. After a crash or an error, the directory therefore
// has all of the log, or is still one of sync mode.
func Begin(stateDir string, node uint8, table quorum.StoredTable) error {
	err := checkVolume(stateDir)
	if err != nil {
		return err
	}
	dir := home(stateDir)
	draft := filepath.Join(dir, draftDir)
	segment, err := writeDraft(draft, quorum.NewID(node, rand.Uint64()), table)
	if err == nil {
		err = disk.Rename(segment, filepath.Join(dir, filepath.Base(segment)))
	}
	if err != nil {
		removeDraft(draft)
		return err
	}
	err = errors.Join(disk.RemoveAll(draft), disk.SyncDir(dir), disk.SyncDir(stateDir))
	if err != nil {
		return err
	}
	l, err := read(stateDir, "run stiled --discard-log once, which leaves the table of sync mode") // this gives the log its mark
	if err != nil {
		return err
	}
	return l.wal.Close()
}

// writeDraft returns the path of the only segment of a new log in dir.
func writeDraft(dir string, id uint64, table quorum.StoredTable) (segment string, err error) {
	err = errors.Join(disk.RemoveAll(dir), disk.MakeSubdir(dir))
	if err != nil {
		return "", err
	}
	f := &files{stateDir: dir, paths: map[string]string{}, dir: dir, suffix: newSuffix}
	f.Path = f.path
	log, err := wal.Open(f, writeAhead, func([]byte) {}, func() error { return nil })
	if err != nil {
		return "", err
	}
	for index, batch := range quorum.LogOf(table, id) {
		err = log.Append(index, batch)
		if err != nil {
			log.Abandon()
			return "", err
		}
	}
	names, err := f.List()
	return f.path(names[0]), errors.Join(err, log.Close())
}

// removeDraft gives the space back, because the node may go on in sync mode. The next Begin removes what is left.
func removeDraft(draft string) {
	_ = disk.RemoveAll(draft)
	_ = disk.Remove(filepath.Dir(draft)) // an empty directory would pass for a lost log: see Existed
}

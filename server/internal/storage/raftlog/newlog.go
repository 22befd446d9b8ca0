package raftlog

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// newLogFile says that the log of a state directory has no identity yet, so that an empty log has lost
// nothing. The file exists from before the log's first file until the identity is on the disk.
//
// It has a copy of the epoch file. An older release neither knows nor removes newLogFile, but it can't
// become active without changing the epoch file.
const newLogFile = "new-log"

// expectNewLog is for a directory without a log.
func expectNewLog(stateDir string) error {
	epoch, err := disk.ReadFile(filepath.Join(stateDir, "epoch"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // without an epoch, an empty log counts as new anyway
	}
	if err != nil {
		return err
	}
	return disk.Replace(filepath.Join(stateDir, newLogFile), epoch)
}

func newLogExpected(stateDir string) bool {
	then, errThen := disk.ReadFile(filepath.Join(stateDir, newLogFile))
	now, errNow := disk.ReadFile(filepath.Join(stateDir, "epoch"))
	return errThen == nil && errNow == nil && bytes.Equal(then, now)
}

// newLogBegun must have returned before the node votes or stores a change.
func newLogBegun(stateDir string) error {
	err := disk.Remove(filepath.Join(stateDir, newLogFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Also if the file is gone: the process that removed it may have died before this sync.
	return disk.SyncDir(stateDir)
}

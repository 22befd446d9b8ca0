package fencing

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

func isVolumeFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// overwrite stores a line in the epoch file itself, for a volume without space or inodes for a new file. No node could become
// active there otherwise, so a restart or a failover would end all renewals.
//
// A power cut leaves the old line or the new one, because a disk writes a sector as a whole, and the file keeps its length.
// If that is impossible, the result is noSpace, the error that has led here.
func (s *Store) overwrite(line string, noSpace error) error {
	path := filepath.Join(s.dir, epochFile)
	info, err := os.Stat(path)
	if err != nil || info.Size() != int64(len(line)) {
		return noSpace
	}
	f, err := disk.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(line), 0)
	return errors.Join(err, f.Sync(), f.Close())
}

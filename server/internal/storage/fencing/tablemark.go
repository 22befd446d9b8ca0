package fencing

import (
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// tableMark follows the id of the process in the lock file. Release 63cbf742 removes a table if it is missing.
const tableMark = "\nthe table is stored\n"

// MarkTable is called before a node stores its lock table, so that the table survives a rollback.
func (s *Store) MarkTable() error {
	if s.StoredVersion() > versions.Oldest {
		return nil // that release refuses the directory
	}
	_, err := s.lock.file.WriteAt([]byte(tableMark), pidLen)
	if err != nil {
		return err
	}
	return disk.SyncData(s.lock.file)
}

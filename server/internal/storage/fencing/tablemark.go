package fencing

import "github.com/stile-lock/stile/server/internal/system/disk"

// The lock file has the id of the process in its first pidLen bytes, and may have tableMark after them. A release that
// stores no lock table cuts the file when it starts. So the mark shows that none has run since it was written.
const (
	pidLen    = 20
	tableMark = "\nthe table is stored\n"
)

// TableIsMarked reports whether only releases that know the stored table have run since MarkTable.
func (s *Store) TableIsMarked() bool {
	found := make([]byte, len(tableMark))
	_, err := s.lock.ReadAt(found, pidLen)
	return err == nil && string(found) == tableMark
}

// MarkTable is called before a node stores its lock table.
func (s *Store) MarkTable() error {
	_, err := s.lock.WriteAt([]byte(tableMark), pidLen)
	if err != nil {
		return err
	}
	return disk.SyncData(s.lock)
}

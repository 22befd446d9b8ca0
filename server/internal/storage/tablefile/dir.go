package tablefile

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/system/disk"
)

// DirName is the directory of the files in a state directory.
const DirName = "table"

// dir is the wal.FS of that directory.
type dir struct {
	wal.Dir
	path string
}

func dirIn(stateDir string) *dir {
	path := filepath.Join(stateDir, DirName)
	return &dir{Path: func(name string) string { return filepath.Join(path, name) }, path: path}
}

func (d *dir) List() (names []string, err error) {
	entries, err := disk.ReadDir(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (d *dir) SyncFile(name string) error {
	_ = d.CloseMark() // a mark that is too old is true too, so this error doesn't fail the table
	return d.Dir.SyncFile(name)
}

// Remove frees the file's space at once if the next snapshot may need that space. Otherwise wal.Dir frees the space slowly,
// which delays no flush.
func (d *dir) Remove(name string) error {
	size, _ := d.Size(name) // the removal below reports the error
	free, volume := d.space()
	if volume > 0 && free < 2*size && disk.Remove(d.Path(name)) == nil {
		return d.Sync()
	}
	return d.Dir.Remove(name)
}

func (d *dir) Sync() error { return disk.SyncDir(d.path) }

func (d *dir) space() (free, size int64) {
	free, size, err := disk.Space(d.path)
	if err != nil {
		return 0, 0
	}
	return free, size
}

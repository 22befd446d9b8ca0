package tablefile

import (
	"errors"
	"io/fs"
	"os"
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

	opened *disk.Directory // as of the last Open; nil: there was none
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

// Open also opens the directory, which may be a new one. Rename and Sync then need no further file descriptor.
func (d *dir) Open(name string, size int64) (wal.File, error) {
	file, err := d.Dir.Open(name, size)
	if err != nil {
		return nil, err
	}
	opened, err := disk.OpenDirectory(d.path)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	d.closeDirectory()
	d.opened = opened
	return file, nil
}

func (d *dir) closeDirectory() {
	if d.opened != nil {
		_ = d.opened.Close() // nothing is written to it
		d.opened = nil
	}
}

var errHardLink = errors.New("a backup may have a hard link to the file")

// Rename follows an Open.
func (d *dir) Rename(from, to string) error {
	info, err := os.Stat(d.Path(from))
	if err != nil {
		return err
	}
	if to == wal.SpareName && disk.HasHardLink(info) {
		return wal.Refused(errHardLink) // the spare file is overwritten
	}
	err = d.opened.Rename(from, to)
	if err != nil && exists(d.Path(from)) {
		return wal.Refused(err)
	}
	return err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (d *dir) Sync() error {
	if d.opened == nil {
		return disk.SyncDir(d.path)
	}
	return d.opened.Sync()
}

func (d *dir) space() (free, size int64) {
	free, size, err := disk.Space(d.path)
	if err != nil {
		return 0, 0
	}
	return free, size
}

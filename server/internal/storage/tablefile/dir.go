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
	mark *os.File // open for writing, or nil
}

func (d *dir) path(name string) string { return filepath.Join(string(d.Dir), name) }

func (d *dir) List() (names []string, err error) {
	entries, err := disk.ReadDir(string(d.Dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// Read closes the mark, because the log is opened anew, and the mark may have been removed.
func (d *dir) Read(name string) ([]byte, error) {
	d.closeMark()
	return disk.ReadFile(d.path(name))
}

func (d *dir) Size(name string) (int64, error) {
	info, err := os.Stat(d.path(name))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Open creates the directory too.
func (d *dir) Open(name string, size int64) (wal.File, error) {
	_, err := os.Stat(string(d.Dir))
	if err != nil {
		err = errors.Join(disk.MakeSubdir(string(d.Dir)), disk.SyncDir(filepath.Dir(string(d.Dir))))
	}
	if err != nil {
		return nil, err
	}
	return d.Dir.Open(name, size)
}

// WriteAt leaves the mark open, because each flush writes it.
func (d *dir) WriteAt(name string, data []byte, offset int64) (err error) {
	file := d.mark
	if name != wal.MarkName || file == nil {
		file, err = disk.Create(d.path(name), os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
	}
	_, err = file.WriteAt(data, offset)
	if name == wal.MarkName {
		d.mark = file
		return err
	}
	return errors.Join(err, file.Close())
}

func (d *dir) SyncFile(name string) error {
	d.closeMark()
	return errors.Join(d.syncData(name), d.Sync())
}

// syncData is safe for any goroutine.
func (d *dir) syncData(name string) error {
	file, err := disk.OpenFile(d.path(name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(disk.SyncData(file), file.Close())
}

// Remove frees the file at once if the volume may need its space for the next snapshot. Otherwise it does that slowly,
// which delays no flush.
func (d *dir) Remove(name string) error {
	size, _ := d.Size(name) // Remove reports the error
	free, volume := d.space()
	if volume > 0 && free < 2*size && disk.Remove(d.path(name)) == nil {
		return d.Sync()
	}
	return d.Dir.Remove(name)
}

func (d *dir) Sync() error { return disk.SyncDir(string(d.Dir)) }

func (d *dir) closeMark() {
	if d.mark != nil {
		_ = d.mark.Close() // a mark that is too old is true too
		d.mark = nil
	}
}

func (d *dir) space() (free, size int64) {
	free, size, err := disk.Space(string(d.Dir))
	if err != nil {
		return 0, 0
	}
	return free, size
}

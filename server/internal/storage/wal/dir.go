package wal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// syncMarkEvery bounds how far the mark is behind after a power cut.
const syncMarkEvery = time.Second

// Dir has the files of a log on a disk. With the methods List and Sync, which its owner adds, it is an FS.
// Like a Log, it is for one goroutine at a time.
type Dir struct {
	// Path returns where the file with the name is. Any goroutine may ask for MarkName.
	Path func(name string) string

	mark *os.File // open for writing, or nil
}

// Read is that of FS. It closes the mark, because the log is being opened again, and the mark may have been removed.
func (d *Dir) Read(name string) ([]byte, error) {
	_ = d.CloseMark() // a mark that is too old is true too
	return disk.ReadFile(d.Path(name))
}

// ReadAt is that of FS.
func (d *Dir) ReadAt(name string, b []byte, offset int64) (int, error) {
	f, err := disk.Open(d.Path(name))
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // it was only read
	return f.ReadAt(b, offset)
}

// Size is that of FS.
func (d *Dir) Size(name string) (int64, error) {
	info, err := os.Stat(d.Path(name))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// DropCache is that of FS.
func (d *Dir) DropCache(name string) error {
	file, err := disk.OpenFile(d.Path(name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_ = disk.SyncData(file) // this may report an earlier failure, and the next read shows what that has cost
	return errors.Join(disk.DropCache(file), file.Close())
}

// Open is that of FS. It also creates the file's directory.
func (d *Dir) Open(name string, size int64) (File, error) {
	path := d.Path(name)
	err := MakeDir(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	f, err := disk.CreateRenamable(path)
	if err != nil {
		return nil, err
	}
	err = f.Truncate(size)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return diskFile{f}, nil
}

// MakeDir creates a directory for a log durably, unless that directory exists.
func MakeDir(dir string) error {
	_, err := os.Stat(dir)
	if err == nil {
		return nil
	}
	return errors.Join(disk.MakeSubdir(dir), disk.SyncDir(filepath.Dir(dir)))
}

// WriteAt is that of FS. It leaves the mark open, because the mark is written after each sync of the log.
func (d *Dir) WriteAt(name string, data []byte, offset int64) (err error) {
	file := d.mark
	if name != MarkName || file == nil {
		file, err = disk.OpenFile(d.Path(name), os.O_WRONLY, 0) // cheaper than Create, and an answer may be waiting
		if errors.Is(err, fs.ErrNotExist) {
			file, err = disk.Create(d.Path(name), os.O_WRONLY, 0o600)
		}
		if err != nil {
			return err
		}
	}
	_, err = file.WriteAt(data, offset)
	if name == MarkName {
		d.mark = file
		return err
	}
	return errors.Join(err, file.Close())
}

// CloseMark has the next write open the mark by its name, which creates the mark again if it was removed.
func (d *Dir) CloseMark() error {
	mark := d.mark
	if mark == nil {
		return nil
	}
	d.mark = nil
	return mark.Close()
}

// SyncFile is that of FS.
func (d *Dir) SyncFile(name string) error {
	path := d.Path(name)
	return errors.Join(d.CloseMark(), syncData(path), disk.SyncDir(filepath.Dir(path)))
}

// SyncMark syncs the mark every second until quit is closed. It runs on its own goroutine, so that it delays no write.
// It skips the sync unless changed was set since the last one: on macOS, even the sync of an unchanged file flushes the whole drive.
func (d *Dir) SyncMark(changed *atomic.Bool, quit <-chan struct{}) {
	tick := time.NewTicker(syncMarkEvery)
	defer tick.Stop()
	for {
		select {
		case <-quit:
			return
		case <-tick.C:
		}
		due := changed.Swap(false)
		if due {
			_ = syncData(d.Path(MarkName)) // an older mark is true too, and writes notice a failing disk
		}
	}
}

func syncData(path string) error {
	file, err := disk.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(disk.SyncData(file), file.Close())
}

type diskFile struct{ *os.File }

func (f diskFile) Sync() error { return disk.SyncData(f.File) }

func (f diskFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

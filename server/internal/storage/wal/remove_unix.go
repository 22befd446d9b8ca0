//go:build unix

package wal

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/stile-lock/stile/server/internal/system/disk"
)

// Remove implements FS. It frees the blocks of the file in the background.
func (d *Dir) Remove(name string) error {
	f, err := disk.OpenFile(d.Path(name), os.O_WRONLY, 0)
	if err != nil {
		return Refused(err)
	}
	err = disk.Remove(f.Name())
	if err != nil {
		return errors.Join(Refused(err), f.Close())
	}
	// Without the sync, a crash could bring the file back after it has lost its end.
	err = disk.SyncDir(filepath.Dir(f.Name()))
	if err != nil {
		return errors.Join(err, f.Close())
	}
	go shrink(f)
	return nil
}

// A removed file shrinks by 50 MiB a second. On ext4 with the option discard, freeing a file at once
// delayed the syncs by 190 ms for 256 MiB and by 820 ms for 1 GiB, and hardly less from another goroutine.
// A majority does not hide that delay, because all nodes remove their files at the same time.
const (
	shrinkBy    = 256 << 10
	shrinkEvery = 5 * time.Millisecond
)

// shrink frees the blocks of a removed file in small steps, and closes it.
func shrink(f *os.File) {
	defer func() { _ = f.Close() }() // frees the rest, also after an error
	info, err := f.Stat()
	if err != nil || info.Sys().(*syscall.Stat_t).Nlink > 0 {
		return // a backup may have a hard link to it
	}
	for size := info.Size() - shrinkBy; size > 0 && f.Truncate(size) == nil; size -= shrinkBy {
		time.Sleep(shrinkEvery)
	}
}

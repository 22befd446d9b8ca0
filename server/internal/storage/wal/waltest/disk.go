// Package waltest has a disk for tests. It loses what was not synced.
package waltest

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"

	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// Disk is a wal.FS in memory.
type Disk struct {
	files  map[string]*file // as a process sees them
	stable map[string]*file // the synced directory

	renamed []renaming // since that sync

	// Fail, if not nil, is called by every write and sync. If it returns an error, that is the
	// result: the data may be on the disk or not.
	Fail func() error
	// Forget turns every sync into one that does nothing.
	Forget bool
	// Pinned is the name of a file whose removal and renaming are refused.
	Pinned string
	// NoNewFiles has the creation of a file fail, as without inodes.
	NoNewFiles bool
	// Reorder lets a later write reach the disk before an earlier one, unless a sync came between them.
	Reorder bool
	// Phantoms has a failed sync lose the new data for good, as on the ext4 of Linux 6.12. That data can be read, written again and
	// synced, but it turns into zeros when the cache is dropped or the power fails.
	Phantoms bool
}

type file struct {
	d      *Disk
	data   []byte
	synced int // how much of data is durable

	before []byte // the durable data, if WriteAt has changed it since

	overwritten []overwrite // by a wal.File since the last sync

	phantomFrom, phantomTo int // see Disk.Phantoms
}

// New returns an empty disk.
func New() *Disk { return &Disk{files: map[string]*file{}, stable: map[string]*file{}} }

func (d *Disk) fail() error {
	if d.Fail == nil {
		return nil
	}
	return d.Fail()
}

// Files returns the content of all files. Changing it changes the files.
func (d *Disk) Files() map[string][]byte {
	all := map[string][]byte{}
	for name, f := range d.files {
		all[name] = f.data
	}
	return all
}

// Bytes returns the length of all files.
func (d *Disk) Bytes() (sum int64) {
	for _, f := range d.files {
		sum += int64(len(f.data))
	}
	return sum
}

// Clone returns a copy of the disk, as a backup has it.
func (d *Disk) Clone() *Disk {
	c := New()
	for name, f := range d.files {
		c.Put(name, f.data)
	}
	return c
}

// Put writes a file durably.
func (d *Disk) Put(name string, data []byte) {
	f := &file{d: d, data: slices.Clone(data), synced: len(data)}
	d.files[name], d.stable[name] = f, f
}

// Crash is a loss of power. Of the data that was not synced a part has reached the disk: a
// beginning, which may be followed by zeros or garbage. So have some changes of the directory.
func (d *Disk) Crash(rng *rand.Rand) {
	d.settleRenamings(rng)
	for _, name := range slices.Sorted(maps.Keys(d.files)) {
		if d.stable[name] == nil && rng.IntN(2) == 0 {
			d.stable[name] = d.files[name]
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.stable)) {
		f := d.stable[name]
		if d.files[name] == nil && rng.IntN(2) == 0 {
			delete(d.stable, name) // its removal has reached the disk
			continue
		}
		f.losePhantom()
		f.tear(rng)
		if f.before != nil && rng.IntN(2) == 0 {
			f.data = f.before
			f.synced = min(f.synced, len(f.data))
		}
		f.before = nil
		if lost := f.data[f.synced:]; len(lost) > 0 {
			kept := rng.IntN(len(lost) + 1)
			tail := make([]byte, rng.IntN(len(lost)-kept+1))
			if rng.IntN(2) == 0 {
				for i := range tail {
					tail[i] = byte(rng.Uint32())
				}
			}
			f.data = slices.Concat(f.data[:f.synced], lost[:kept], tail)
		}
		f.synced = len(f.data)
	}
	d.files = maps.Clone(d.stable)
}

// List implements wal.FS.
func (d *Disk) List() ([]string, error) { return slices.Sorted(maps.Keys(d.files)), nil }

// Read implements wal.FS.
func (d *Disk) Read(name string) ([]byte, error) {
	if f := d.files[name]; f != nil {
		return slices.Clone(f.data), nil
	}
	return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
}

// Open implements wal.FS.
func (d *Disk) Open(name string, size int64) (wal.File, error) {
	if d.files[name] == nil && d.NoNewFiles {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.ENOSPC}
	}
	if d.files[name] == nil {
		d.files[name] = &file{d: d}
	}
	f := d.files[name]
	f.data = f.data[:size:size]
	f.synced = min(f.synced, len(f.data))
	return f, d.fail()
}

// WriteAt implements wal.FS. A loss of power keeps all of such a write or nothing, as for one sector.
func (d *Disk) WriteAt(name string, data []byte, offset int64) error {
	if d.files[name] == nil {
		d.files[name] = &file{d: d}
	}
	f, end := d.files[name], int(offset)+len(data)
	if f.before == nil && int(offset) < f.synced && !slices.Equal(f.data[offset:min(end, len(f.data))], data) {
		f.before = slices.Clone(f.data[:f.synced])
	}
	f.data = append(f.data, make([]byte, max(0, end-len(f.data)))...)
	copy(f.data[offset:], data)
	return d.fail()
}

// SyncFile implements wal.FS.
func (d *Disk) SyncFile(name string) error {
	f := d.files[name]
	if f == nil {
		return fs.ErrNotExist
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return d.Sync()
}

// Size implements wal.FS.
func (d *Disk) Size(name string) (int64, error) {
	if f := d.files[name]; f != nil {
		return int64(len(f.data)), nil
	}
	return 0, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
}

// DropCache implements wal.FS.
func (d *Disk) DropCache(name string) error {
	f := d.files[name]
	if f == nil {
		return fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	f.losePhantom()
	return nil
}

// Remove implements wal.FS.
func (d *Disk) Remove(name string) error {
	if name == d.Pinned {
		return wal.ErrRefused
	}
	delete(d.files, name)
	return d.fail()
}

// Rename implements wal.RenamingFS.
func (d *Disk) Rename(from, to string) error {
	f := d.files[from]
	switch {
	case f == nil:
		return fmt.Errorf("%s: %w", from, fs.ErrNotExist)
	case from == d.Pinned:
		return wal.ErrRefused
	}
	d.renamed = append(d.renamed, renaming{from, to, f, d.files[to]})
	delete(d.files, from)
	d.files[to] = f
	return d.fail()
}

// renaming is a call of Rename.
type renaming struct {
	from, to string
	file     *file
	replaced *file // nil: no file had the new name
}

// settleRenamings is a loss of power for the renamings: the first ones have reached the disk, each as a whole.
func (d *Disk) settleRenamings(rng *rand.Rand) {
	if len(d.renamed) == 0 {
		return
	}
	kept := rng.IntN(len(d.renamed) + 1)
	for _, r := range d.renamed[:kept] {
		delete(d.stable, r.from)
		d.stable[r.to] = r.file
	}
	for _, r := range slices.Backward(d.renamed[kept:]) {
		delete(d.files, r.to)
		d.files[r.from] = r.file
		if r.replaced != nil {
			d.files[r.to] = r.replaced
		}
	}
	d.renamed = nil
}

// Sync implements wal.FS.
func (d *Disk) Sync() error {
	err := d.fail()
	if err == nil && !d.Forget {
		d.stable, d.renamed = maps.Clone(d.files), nil
	}
	return err
}

func (f *file) Sync() error {
	err := f.d.fail()
	if err == nil && !f.d.Forget {
		f.synced, f.before, f.overwritten = len(f.data), nil, nil
	}
	if err != nil && f.d.Phantoms && f.phantomTo == 0 {
		f.phantomFrom, f.phantomTo = f.synced, len(f.data)
	}
	return err
}

func (f *file) losePhantom() {
	clear(f.data[min(f.phantomFrom, len(f.data)):min(f.phantomTo, len(f.data))])
	f.phantomFrom, f.phantomTo = 0, 0
}

func (f *file) Close() error { return nil }

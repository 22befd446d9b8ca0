package waltest

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
)

// sector is how many bytes reach the disk together. It is small, so that short writes are torn too.
const sector = 8

// overwrite is what a write has replaced.
type overwrite struct {
	offset int
	old    []byte
}

// tear is a loss of power for the overwrites: some have reached the disk, then any sectors of the next one.
// With Reorder, so have any sectors of the later ones.
func (f *file) tear(rng *rand.Rand) {
	if len(f.overwritten) == 0 {
		return
	}
	lost := f.overwritten[rng.IntN(len(f.overwritten)+1):]
	f.overwritten = nil
	for i, o := range slices.Backward(lost) {
		if f.d.Reorder && rng.IntN(3) == 0 {
			continue
		}
		whole := (i > 0 && !f.d.Reorder) || rng.IntN(2) == 0
		for at := 0; at < len(o.old) && o.offset+at < len(f.data); at += sector {
			if whole || rng.IntN(2) == 0 {
				copy(f.data[o.offset+at:], o.old[at:min(at+sector, len(o.old))])
			}
		}
	}
}

// ReadAt implements wal.FS.
func (d *Disk) ReadAt(name string, b []byte, offset int64) (int, error) {
	if f := d.files[name]; f != nil {
		return bytes.NewReader(f.data).ReadAt(b, offset)
	}
	return 0, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
}

// Cut shortens a file durably, also for those who have it open.
func (d *Disk) Cut(name string, size int) {
	f := d.files[name]
	f.data, f.synced = f.data[:size:size], min(f.synced, size)
	f.before, f.overwritten = nil, nil
}

func (f *file) WriteAt(b []byte, offset int64) (int, error) {
	at, end := int(offset), int(offset)+len(b)
	if at < f.synced {
		f.overwritten = append(f.overwritten, overwrite{at, slices.Clone(f.data[at:min(end, f.synced)])})
	}
	f.grow(end)
	copy(f.data[at:], b)
	return len(b), f.d.fail()
}

func (f *file) grow(size int) {
	f.data = append(f.data, make([]byte, max(0, size-len(f.data)))...)
}

func (f *file) Size() (int64, error) { return int64(len(f.data)), nil }

func (f *file) Truncate(size int64) error {
	if f.before == nil {
		f.before = slices.Clone(f.data[:f.synced])
	}
	f.grow(int(size))
	f.data, f.synced = f.data[:size:size], min(f.synced, int(size))
	return f.d.fail()
}

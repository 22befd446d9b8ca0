package disk

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// Loss is what a power cut loses of the changes that were not synced.
type Loss string

// The kinds of loss.
const (
	Everything Loss = "everything"
	Data       Loss = "data"
	Names      Loss = "directory entries"
	Some       Loss = "some sectors and directory entries"
	SomeBlocks Loss = "some blocks"
)

// sector is the unit that a disk writes completely or not at all.
const sector = 512

// afterPowerCut returns what the disk has at its next boot.
func (c *cache) afterPowerCut(loss Loss, random *rand.Rand) *cache {
	survivors := map[*file]map[string]*file{}
	entriesOf := func(dir *file) map[string]*file {
		if survivors[dir] == nil {
			survivors[dir] = maps.Clone(dir.syncedEntries)
		}
		return survivors[dir]
	}
	for _, m := range c.moves {
		if loss == Data || loss == Some && random.IntN(2) == 0 {
			m.apply(entriesOf)
		}
	}

	var survivor func(*file) *file
	survivor = func(f *file) *file {
		if !f.isDirectory() {
			data := f.dataAfterPowerCut(loss, random)
			return &file{data: data, syncedData: slices.Clone(data)}
		}
		dir := newDirectory()
		for _, name := range names(entriesOf(f)) {
			dir.entries[name] = survivor(entriesOf(f)[name])
		}
		maps.Copy(dir.syncedEntries, dir.entries)
		return dir
	}
	return &cache{root: survivor(c.root)}
}

func (f *file) dataAfterPowerCut(loss Loss, random *rand.Rand) []byte {
	if loss == Names {
		return slices.Clone(f.data)
	}
	data := slices.Clone(f.syncedData)
	if loss != Some {
		return data
	}
	for _, w := range f.writes {
		for _, part := range w.bySector() {
			if random.IntN(3) > 0 {
				data = part.apply(data)
			}
		}
	}
	return data
}

// bySector splits a write at the boundaries of sectors.
func (w write) bySector() (parts []write) {
	for {
		size := sector - w.offset%sector
		if size >= len(w.data) {
			return append(parts, w)
		}
		parts = append(parts, write{w.offset, w.data[:size]})
		w = write{w.offset + size, w.data[size:]}
	}
}

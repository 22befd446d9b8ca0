package disk

import (
	"maps"
	"slices"
)

// file is a regular file or a directory.
type file struct {
	data       []byte // as programs see it
	syncedData []byte
	writes     []write // since the last sync

	entries       map[string]*file // nil for a regular file
	syncedEntries map[string]*file
}

func newDirectory() *file {
	return &file{entries: map[string]*file{}, syncedEntries: map[string]*file{}}
}

func (f *file) isDirectory() bool { return f.entries != nil }

// size is the number of bytes in a file, or in all files below a directory.
func (f *file) size() int {
	size := len(f.data)
	for _, entry := range f.entries {
		size += entry.size()
	}
	return size
}

// write puts data at an offset. Without data it sets the length of the file.
type write struct {
	offset int
	data   []byte
}

func (w write) apply(content []byte) []byte {
	end := w.offset + len(w.data)
	if end > len(content) {
		content = append(content, make([]byte, end-len(content))...)
	}
	if w.data == nil {
		return content[:end]
	}
	copy(content[w.offset:], w.data)
	return content
}

func (f *file) write(w write) {
	f.data = w.apply(f.data)
	f.writes = append(f.writes, w)
}

// move removes a name, adds one, or does both at once as a rename.
type move struct {
	file             *file
	from, to         *file // directories, or nil
	fromName, toName string
}

// apply changes the version of each directory that entriesOf returns.
func (m move) apply(entriesOf func(*file) map[string]*file) {
	if m.from != nil && entriesOf(m.from)[m.fromName] == m.file {
		delete(entriesOf(m.from), m.fromName)
	}
	if m.to != nil {
		entriesOf(m.to)[m.toName] = m.file
	}
}

// cache is the state of a disk between its boot and the next power cut.
type cache struct {
	root  *file
	moves []move // that are not synced
}

func (c *cache) move(m move) {
	m.apply(func(dir *file) map[string]*file { return dir.entries })
	c.moves = append(c.moves, m)
}

func (c *cache) sync(f *file) {
	for _, w := range f.writes {
		f.syncedData = w.apply(f.syncedData)
	}
	f.writes = nil

	// A rename is atomic, so it takes along what came before it in its other directory.
	syncing := map[*file]bool{f: true}
	due := make([]bool, len(c.moves))
	for i, m := range slices.Backward(c.moves) {
		due[i] = m.from != nil && syncing[m.from] || m.to != nil && syncing[m.to]
		if due[i] {
			syncing[m.from] = true
			syncing[m.to] = true
		}
	}
	var left []move
	for i, m := range c.moves {
		if due[i] {
			m.apply(func(dir *file) map[string]*file { return dir.syncedEntries })
		} else {
			left = append(left, m)
		}
	}
	c.moves = left
}

// names returns the entries of a directory in a fixed order, so that a seed decides the same each time.
func names(entries map[string]*file) []string { return slices.Sorted(maps.Keys(entries)) }

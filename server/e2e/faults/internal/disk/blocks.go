package disk

import (
	"maps"
	"math/rand/v2"
)

// blockSize is the unit that a device writes completely or not at all. The metadata of ext4 and
// xfs relies on that, so only the model tears writes into smaller sectors.
const blockSize = 4096

// block is never changed, so that versions of a device can share it.
type block [blockSize]byte

var zeros = new(block)

// blocks is the content of a device with a volatile write cache. A block that is absent has zeros.
type blocks struct {
	current map[int64]*block // as the kernel sees them
	flushed map[int64]*block
	writes  []blockWrite // since the last flush
}

type blockWrite struct {
	number  int64
	content *block
}

func newBlocks() *blocks { return &blocks{current: map[int64]*block{}, flushed: map[int64]*block{}} }

func (b *blocks) at(number int64) *block {
	content, written := b.current[number]
	if !written {
		return zeros
	}
	return content
}

func (b *blocks) read(dest []byte, offset int64) {
	for len(dest) > 0 {
		size := copy(dest, b.at(offset / blockSize)[offset%blockSize:])
		dest = dest[size:]
		offset += int64(size)
	}
}

func (b *blocks) write(data []byte, offset int64) {
	for len(data) > 0 {
		number := offset / blockSize
		content := *b.at(number)
		size := copy(content[offset%blockSize:], data)
		// mkfs.xfs fills its journal of 64 MiB with zeros, which need no memory.
		if content != *b.at(number) {
			changed := content
			b.current[number] = &changed
			b.writes = append(b.writes, blockWrite{number, &changed})
		}
		data = data[size:]
		offset += int64(size)
	}
}

func (b *blocks) flush() {
	for _, w := range b.writes {
		b.flushed[w.number] = w.content
	}
	b.writes = nil
}

// afterPowerCut returns what the device has at its next boot.
func (b *blocks) afterPowerCut(loss Loss, random *rand.Rand) *blocks {
	kept := maps.Clone(b.flushed)
	for _, w := range b.writes {
		if loss == SomeBlocks && random.IntN(2) == 0 {
			kept[w.number] = w.content
		}
	}
	return &blocks{current: kept, flushed: maps.Clone(kept)}
}

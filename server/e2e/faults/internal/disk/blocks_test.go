package disk

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestBlocksReadWhatWasWritten(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	b := newBlocks()
	want := make([]byte, 8*blockSize)
	for i := range 200 {
		offset := random.IntN(len(want))
		data := bytes.Repeat([]byte{byte(i % 3)}, random.IntN(len(want)-offset))
		b.write(data, int64(offset))
		copy(want[offset:], data)

		from := random.IntN(len(want))
		got := make([]byte, len(want)-from)
		b.read(got, int64(from))
		if !bytes.Equal(got, want[from:]) {
			t.Fatalf("after write %d, of %d bytes at %d, the bytes from %d on differ", i, len(data), offset, from)
		}
	}
}

func TestPowerCutKeepsFlushedBlocks(t *testing.T) {
	const count = 40
	b := newBlocks()
	b.write(bytes.Repeat([]byte("o"), count*blockSize), 0)
	b.flush()
	b.write(bytes.Repeat([]byte("n"), count*blockSize), 0)
	after := func(loss Loss) []byte {
		data := make([]byte, count*blockSize)
		b.afterPowerCut(loss, rand.New(rand.NewPCG(1, 1))).read(data, 0)
		return data
	}

	if bytes.Count(after(Everything), []byte("o")) != count*blockSize {
		t.Error("after a loss of everything, the device differs from its last flush")
	}
	torn := after(SomeBlocks)
	kept := bytes.Count(torn, []byte("n"))
	reordered := bytes.Contains(torn, []byte("on"))
	if kept%blockSize != 0 || !reordered || bytes.Contains(torn, []byte{0}) {
		t.Errorf("%d bytes of the overwrite are kept; a later block without an earlier one: %t", kept, reordered)
	}
}

package slab

import (
	"bytes"

	"github.com/stile-lock/stile/protocol/invariants"
)

// Text names a byte string in Texts.
type Text struct {
	ref Ref
	len uint32
}

// Ref returns what a Text has beside the string's length. A record can store the two apart, to save space.
func (t Text) Ref() Ref { return t.ref }

// TextOf returns the Text with this Ref and this length.
func TextOf(ref Ref, length uint8) Text { return Text{ref, uint32(length)} }

// Texts stores byte strings, each in a slot of the smallest width that fits.
type Texts struct {
	byWidth [len(widths)]pages[byte]
	long    Slab[[]byte] // longer than maxWidth
}

const maxWidth = 256

var widths = [...]int{16, 24, 32, 40, 48, 64, 80, 96, 128, 160, 192, maxWidth}

// classes has the index in widths for each length, in steps of eight bytes.
var classes = [maxWidth/8 + 1]uint8{
	0, 0, 0, 1, 2, 3, 4, 5, 5, 6, 6, 7, 7, 8, 8, 8, 8,
	9, 9, 9, 9, 10, 10, 10, 10, 11, 11, 11, 11, 11, 11, 11, 11,
}

// Len returns the number of strings.
func (t *Texts) Len() int {
	n := t.long.Len()
	for i := range t.byWidth {
		n += t.byWidth[i].n
	}
	return n
}

// Add stores a copy of b.
func (t *Texts) Add(b []byte) Text {
	if len(b) > maxWidth {
		ref, long := t.long.New()
		*long = bytes.Clone(b)
		return Text{ref, uint32(len(b))}
	}
	class := classes[(len(b)+7)/8]
	text := Text{t.byWidth[class].take(widths[class], widths[class]), uint32(len(b))}
	copy(t.At(text), b)
	return text
}

// At returns a string that has not been freed. The caller must not change the bytes. They stay as they
// are until the first Add after the string was freed.
func (t *Texts) At(text Text) []byte {
	if text.len > maxWidth {
		return *t.long.At(text.ref)
	}
	class := classes[(text.len+7)/8]
	p := &t.byWidth[class]
	if invariants.Enabled {
		p.mustBeLive(text.ref)
	}
	from := text.ref.slot() * widths[class]
	to := from + int(text.len)
	return p.all[text.ref.page()].items[from:to:to]
}

// Free removes a string.
func (t *Texts) Free(text Text) {
	if text.len > maxWidth {
		t.long.Free(text.ref)
		return
	}
	t.byWidth[classes[(text.len+7)/8]].release(text.ref)
}

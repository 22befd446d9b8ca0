package replication

import (
	"errors"
	"slices"
	"testing"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

// An older node can't read a new kind of record or frame. So that needs a new cluster version, which
// gates it, and an entry in docs/internals/formats.md.
func TestKindsOfTheNewestVersion(t *testing.T) {
	var records, frames []int
	for kind := range 256 {
		if _, err := DecodeRecord([]byte{0, 1, byte(kind)}, new(Record)); !errors.Is(err, errKind) {
			records = append(records, kind)
		}
		if err := new(Receiver).frame(appendHeader(nil, byte(kind), header{stream: 1}), nil); !errors.Is(err, errUnknownFrame) {
			frames = append(frames, kind)
		}
	}
	want := map[int]struct{ records, frames []int }{
		5: {[]int{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 0x11, 0x13, 0x15, 0x1c, 0x21, 0x25, 0x31, 0x35, 0x40}, []int{0x80, 0x81, 0x82, 0x83}},
	}[versions.Newest]
	if !slices.Equal(records, want.records) || !slices.Equal(frames, want.frames) {
		t.Errorf("there are the records %v and the frames %v, and version %d has %v", records, frames, versions.Newest, want)
	}
}

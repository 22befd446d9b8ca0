package quorum

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"testing"
)

func TestSizesAreRoundedDown(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		size := random.IntN(math.MaxInt) >> random.IntN(64)
		sent := volume{room: size, free: size / 3}
		got := unpackVolume(sent.pack())
		if got.room > size || got.room < size-size/128 || got.free > sent.free || got.free < sent.free-sent.free/128 {
			t.Fatalf("%+v arrives as %+v", sent, got)
		}
	}
}

// Each release reads the seventh number of a heartbeat in this way.
func TestVolumeLeavesTheEpochForOlderReleases(t *testing.T) {
	const node = 9
	for _, epoch := range []uint64{1, math.MaxUint32} {
		h := heartbeat{Epoch: epoch<<4 | node, Volume: volume{room: math.MaxInt, free: math.MaxInt}}
		rest := h.append(nil)[2:]
		var number uint64
		for range 7 {
			var length int
			number, length = binary.Uvarint(rest)
			rest = rest[length:]
		}
		if uint32(number>>4) != uint32(epoch) || number&15 != node {
			t.Errorf("the number of epoch %d is %x", epoch, number)
		}
	}
}

func FuzzHeartbeat(f *testing.F) {
	f.Add((&heartbeat{ID: 17, Eligible: true, Epoch: 33, Volume: volume{room: 1 << 30, free: 1 << 20}, Peers: "a:1"}).append(nil))
	f.Fuzz(func(t *testing.T, payload []byte) {
		first, err := decodeHeartbeat(payload)
		if err != nil {
			return
		}
		if first.Volume.room < 0 || first.Volume.free < 0 {
			t.Fatalf("the volume is %+v", first.Volume)
		}
		second, err := decodeHeartbeat(first.append(nil))
		if err != nil || second != first {
			t.Fatalf("%+v is read as %+v: %v", first, second, err)
		}
	})
}

func TestAPeersVolumeFillsUp(t *testing.T) {
	const mib = 1 << 20
	large, tiny := volume{room: 2048 * mib, free: 2047 * mib}, volume{room: 3 * mib, free: 2 * mib}
	for _, test := range []struct {
		peer, own volume
		want      bool
	}{
		{large, large, false}, {tiny, tiny, false}, {volume{}, large, false}, {volume{room: 33 * mib, free: 32 * mib}, large, false},
		{volume{room: 32 * mib, free: 31 * mib}, large, true}, {volume{room: mib, free: mib / 2}, tiny, true},
	} {
		if test.peer.fillsUp(test.own) != test.want {
			t.Errorf("%+v", test)
		}
	}
}

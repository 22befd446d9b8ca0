package quorum

import "math/bits"

// tablesPerRoom is how often the room must hold the table. A period has the table twice, and the next snapshot once
// more. The rest is for the changes meanwhile.
const tablesPerRoom = 8

// volume is the disk of a node's log, in bytes.
type volume struct {
	room int // the size of the log and the free space; 0: unknown
	free int
}

// isShort reports whether releases and renewals could soon not be stored beside a table of so many bytes.
func (v volume) isShort(table int) bool {
	if v.room == 0 {
		return false
	}
	// The second test is for rows that are far longer than those before, and for other programs' files.
	return table > v.room/tablesPerRoom || v.free < v.room/4
}

// fillsUp is for the status alone: if its log is small, a volume that other files fill is short only at its last bytes.
// The limit is that of the node's own warning. A heartbeat lacks the size of the volume, so another node's stands in.
func (v volume) fillsUp(other volume) bool { return v.room > 0 && v.free < min(32<<20, other.room/2) }

// fits reports whether the volume could take a snapshot of so many bytes. One that fills it would free nothing.
func (v volume) fits(table int) bool { return v.room == 0 || table <= v.free }

// A heartbeat has a size as its highest eight bits, after six bits that say how many others there are.
const sizeDigits, sizeBits = 8, 14

func packSize(bytes int) uint64 {
	shift := max(0, bits.Len(uint(bytes))-sizeDigits)
	return uint64(shift<<sizeDigits | bytes>>shift)
}

// unpackSize reads the lowest sizeBits.
func unpackSize(packed uint64) int {
	const mostShift = bits.UintSize - 1 - sizeDigits
	digits := int(packed % (1 << sizeDigits))
	shift := packed % (1 << sizeBits) >> sizeDigits
	return digits << min(shift, mostShift)
}

func (v volume) pack() uint64 { return packSize(v.room)<<sizeBits | packSize(v.free) }

func unpackVolume(packed uint64) volume {
	return volume{room: unpackSize(packed >> sizeBits), free: unpackSize(packed)}
}

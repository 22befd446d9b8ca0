package history

import (
	"math/bits"
	"slices"
)

// group says which keys compete for places in the history. When all places are taken, a new key replaces
// the least recently used key of the largest group. Keys are grouped by their account, then by whether they
// were used more than once, then by their first three directories, and last by their length. A directory is
// a part of the key that ends in a slash or a colon.
//
// So any number of keys that are used once replace each other. They leave a daily job alone from its second
// run on, and from its first run if the job has a directory of its own.
//
// The fields are in that order, from the highest bits down. A directory is there as a hash, 0 for none.
type group uint64

const (
	directories   = 3
	directoryBits = 13
	lengthBits    = 8

	usedAgain    group = 1 << (lengthBits + directories*directoryBits)
	accountShift       = lengthBits + directories*directoryBits + 1
)

// levels select the fields of a group one after the other.
var levels = [...]group{
	0xFFFF << accountShift,
	usedAgain,
	(1<<directoryBits - 1) << (lengthBits + 2*directoryBits),
	(1<<directoryBits - 1) << (lengthBits + directoryBits),
	(1<<directoryBits - 1) << lengthBits,
	1<<lengthBits - 1,
}

// groupOf returns the group of a key that was used once. It reads eight bytes at a time, as it runs for each
// key of a flood.
func groupOf(key []byte, account int) group {
	const spread = 0x9E3779B97F4A7C15
	g := group(uint16(account))<<accountShift | group(uint8(len(key)))
	hash, left := uint64(0), directories
	for at := 0; at < len(key) && left > 0; at += 8 {
		word := wordAt(key, at)
		for ends := equalBytes(word, '/') | equalBytes(word, ':'); ends != 0 && left > 0; ends &= ends - 1 {
			left--
			upToEnd := word & (ends ^ (ends - 1))
			directory := max(1, (hash^upToEnd)*spread>>(64-directoryBits))
			g |= group(directory) << (lengthBits + left*directoryBits)
		}
		hash = bits.RotateLeft64((hash^word)*spread, 32)
	}
	return g
}

// wordAt returns the eight bytes from an index on, the first one in the lowest bits. Those beyond the key are 0.
func wordAt(key []byte, at int) uint64 {
	if at+8 <= len(key) {
		b := key[at : at+8] // the compiler makes one load of this
		return uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 |
			uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
	}
	word := uint64(0)
	for i, b := range key[at:] {
		word |= uint64(b) << (8 * i)
	}
	return word
}

// equalBytes returns the highest bit of each byte of the word that equals b.
func equalBytes(word uint64, b byte) uint64 {
	const each, low7 = 0x0101010101010101, 0x7F7F7F7F7F7F7F7F
	differences := word ^ each*uint64(b)
	return ^(differences&low7 + low7 | differences | low7)
}

// places is a set of the places of a set, a bit for each.
type places uint8

const allPlaces places = 1<<ways - 1

// victim returns an empty place, or else the one that a new key of the group replaces.
func (s *set) victim(newcomer group) int {
	if s.usedAt[ways-1] == 0 { // places are taken in their order
		return slices.Index(s.usedAt[:], 0)
	}
	left := s.matching(newcomer, ^group(0))
	if left.count() < ways/2 { // else the new key's group is the largest at each level, as in a flood
		left = s.largest(newcomer)
	}
	oldest := left.first()
	for ; left != 0; left &= left - 1 {
		if i := left.first(); s.usedAt[i] < s.usedAt[oldest] {
			oldest = i
		}
	}
	return oldest
}

// largest returns the places of the largest group, or of several that are equally large. The new key counts
// too.
func (s *set) largest(newcomer group) places {
	differ := group(0)
	for _, g := range &s.groups {
		differ |= g ^ newcomer
	}
	left, withNewcomer := allPlaces, true
	for _, level := range &levels {
		if differ&level == 0 {
			continue
		}
		most := 0
		largest, keepsNewcomer := places(0), false
		for uncounted := left; uncounted != 0; {
			g := s.groups[uncounted.first()]
			same := s.matching(g, level) & left
			joined := withNewcomer && (g^newcomer)&level == 0
			uncounted &^= same
			size := same.count()
			if joined {
				size++
			}
			if size > most {
				most = size
				largest, keepsNewcomer = same, joined
			} else if size == most {
				largest, keepsNewcomer = largest|same, keepsNewcomer || joined
			}
		}
		// Two keys of a directory may meet by chance among keys that have a directory each.
		if most > 2 {
			left, withNewcomer = largest, keepsNewcomer
		}
	}
	return left
}

// matching returns the places whose group is like g in the fields of the mask.
func (s *set) matching(g, mask group) (same places) {
	for i, other := range &s.groups {
		// The highest bit of the difference less one is set only if there is no difference. A branch could not
		// be predicted here.
		differences := (g ^ other) & mask
		same |= places((differences-1)&^differences>>63) << i
	}
	return same
}

func (p places) first() int { return bits.TrailingZeros8(uint8(p)) }
func (p places) count() int { return bits.OnesCount8(uint8(p)) }

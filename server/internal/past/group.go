package past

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

// groupOf returns the group of a key that was used once.
func groupOf(key []byte, account int) group {
	g := group(uint16(account))<<accountShift | group(uint8(len(key)))
	hash, left := uint32(0), directories
	for i := 0; i < len(key) && left > 0; i++ {
		hash = hash*31 + uint32(key[i])
		if key[i] == '/' || key[i] == ':' {
			left--
			directory := max(1, hash*0x9E3779B1>>(32-directoryBits))
			g |= group(directory) << (lengthBits + left*directoryBits)
		}
	}
	return g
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
		most, largest, keepsNewcomer := 0, places(0), false
		for uncounted := left; uncounted != 0; {
			g := s.groups[uncounted.first()]
			same, joined := s.matching(g, level)&left, withNewcomer && (g^newcomer)&level == 0
			uncounted &^= same
			size := same.count()
			if joined {
				size++
			}
			if size > most {
				most, largest, keepsNewcomer = size, same, joined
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

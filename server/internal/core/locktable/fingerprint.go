package locktable

import (
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/stile-lock/stile/protocol"
)

// fingerprint is a hash of a key and a nonce, the same on every node.
//
// Its first 32 bits depend on the key alone: a node finds the shard from them. The other 96
// depend on both. Among the most ids that are ever remembered, the chance that two have the
// same fingerprint is below 1 in 10^17. Even then nobody gets a wrong grant, as key and
// nonce are compared as well.
type fingerprint = xxh3.Uint128

func fingerprintOf(key []byte, nonce *Nonce) fingerprint {
	var pair [protocol.MaxKey + 1 + protocol.MaxNonce]byte
	n := copy(pair[:], key)
	pair[n] = ' ' // is in no key and no nonce
	n++
	n += copy(pair[n:], nonce.Bytes())
	fp := xxh3.Hash128(pair[:n])
	fp.Hi = uint64(keyHash32(key))<<32 | fp.Hi>>32
	return fp
}

// fingerprint is fingerprintOf for the requests of this table.
func (s *store) fingerprint(key []byte, nonce *Nonce) fingerprint {
	if s.allCollide {
		return fingerprint{}
	}
	return fingerprintOf(key, nonce)
}

// tokenFingerprint identifies a finished grant without a nonce.
func tokenFingerprint(key []byte, token uint64) fingerprint {
	return fingerprint{Hi: uint64(keyHash32(key)) << 32, Lo: token}
}

// encodeFingerprint returns the fingerprint as it is sent to other nodes.
func encodeFingerprint(fp fingerprint) (pair [16]byte) {
	for i := range 8 {
		pair[i] = byte(fp.Hi >> (56 - 8*i))
		pair[8+i] = byte(fp.Lo >> (56 - 8*i))
	}
	return pair
}

func decodeFingerprint(pair [16]byte) (fp fingerprint) {
	for i := range 8 {
		fp.Hi = fp.Hi<<8 | uint64(pair[i])
		fp.Lo = fp.Lo<<8 | uint64(pair[8+i])
	}
	return fp
}

func keyHash32(key []byte) uint32 { return uint32(xxh3.Hash(key) >> 32) }

// HashKey returns a hash of the key, the same on every node, that selects the shard.
// [Change.KeyHash] can compute it without the key.
func HashKey(key []byte) uint64 { return spread(keyHash32(key)) }

// spread makes all bits of a hash depend on 32 bits.
func spread(bits uint32) uint64 {
	h := uint64(bits) * 0x9e3779b97f4a7c15
	return h ^ h>>32
}

// pairHash is a hash of fingerprints that clients cannot predict, since they can compute
// the fingerprints themselves. One multiplication mixes both halves, so that fingerprints
// with an equal half are spread as well.
type pairHash struct{ hi, lo uint64 }

func newPairHash(seed uint64) pairHash {
	return pairHash{mix(seed), mix(^seed)}
}

// mix makes every bit depend on all bits of x.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (h pairHash) of(fp fingerprint) uint32 {
	hi, lo := bits.Mul64(fp.Hi^h.hi, fp.Lo^h.lo)
	x := hi ^ lo
	return uint32(x ^ x>>32)
}

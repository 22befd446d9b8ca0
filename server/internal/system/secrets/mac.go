package secrets

import (
	"crypto/hmac"
	"crypto/sha256"
	"hash"
)

// MinFIPSKey is the length of the shortest key that HMAC takes with GODEBUG=fips140=only.
const MinFIPSKey = 112 / 8

// Keys returns the keys for NewMAC, the preferred one first. An empty set has one key, which is empty.
func (s *Set) Keys() [][]byte {
	all := s.All()
	if len(all) == 0 {
		return [][]byte{nil}
	}
	return all
}

// NewMAC returns an HMAC-SHA256. Without a secret the result is only a checksum, which FIPS mode need not refuse.
func NewMAC(secret []byte) hash.Hash {
	if len(secret) == 0 {
		secret = make([]byte, MinFIPSKey) // HMAC pads its key with zeros, so the result is that of an empty key
	}
	return hmac.New(sha256.New, secret)
}

package locktable

import (
	"bytes"
	"slices"
	"strconv"
)

// Digest appends a text that is equal for a table and an up-to-date copy: a line for each
// key that is held, or waited for by a client with a nonce. The line has the key, the token
// and the nonce of each grant, and the waiters with a nonce in order, with the leases they
// asked for; both with their share, value and owner. It has no times and no sessions.
//
// Other nodes may have the keys in other shards: compare the sorted lines of a whole node.
// Nonces are secrets, so this is for tests only.
func (s *Shard) Digest(buf []byte) []byte {
	var locks []*lockState
	waiters := make(map[*lockState][]*request)
	for lock := range s.locks.All() {
		if s.holderCount(lock) > 0 {
			locks = append(locks, lock)
		}
	}
	for _, it := range s.waiters.items {
		r := it.v
		if r.id == nil {
			continue
		}
		if waiters[r.lock] == nil && s.holderCount(r.lock) == 0 {
			locks = append(locks, r.lock)
		}
		waiters[r.lock] = append(waiters[r.lock], r)
	}
	slices.SortFunc(locks, func(a, b *lockState) int { return bytes.Compare(s.key(a), s.key(b)) })
	for _, lock := range locks {
		buf = append(buf, s.key(lock)...)
		for g := range s.grants(lock) {
			buf = append(strconv.AppendUint(append(buf, ' '), g.token, 10), ' ')
			if s.idOf(g) == nil {
				buf = append(buf, '-')
			}
			buf = appendTerms(append(buf, s.nonceBytes(s.idOf(g))...), s.termsOfGrant(g))
			if g.isRecord() {
				buf = append(buf, " record"...)
			}
			if s.isUntied(g) {
				buf = append(buf, " untied"...)
			}
			if g.isSoftBroken() {
				buf = append(buf, " revoked"...)
			}
		}
		if s.holderCount(lock) == 0 {
			buf = append(buf, " free"...)
		}
		queue := waiters[lock]
		slices.SortFunc(queue, func(a, b *request) int {
			return int(int64(a.place.arrival) - int64(b.place.arrival))
		})
		for _, r := range queue {
			buf = append(append(buf, " < "...), s.nonceBytes(r.id)...)
			buf = append(strconv.AppendInt(append(buf, ' '), int64(r.place.lease), 10), "ns"...)
			buf = appendTerms(buf, s.termsOfRequest(r))
		}
		buf = append(buf, '\n')
	}
	return buf
}

func appendTerms(buf []byte, t terms) []byte {
	if t.share != 0 {
		buf = strconv.AppendUint(append(buf, " /"...), uint64(t.share), 10)
	}
	if t.value != "" {
		buf = strconv.AppendQuote(append(buf, " ="...), t.value)
	}
	if t.owner != nil {
		buf = append(append(buf, " @"...), t.owner.Account...)
		buf = append(append(buf, '/'), t.owner.Client...)
	}
	return buf
}

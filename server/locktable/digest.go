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
	for _, it := range s.leases.items {
		if lock := it.v.lock; lock.oldest() == it.v {
			locks = append(locks, lock)
		}
	}
	for _, it := range s.waiters.items {
		r := it.v
		if r.id == nil {
			continue
		}
		if waiters[r.lock] == nil && r.lock.holders() == 0 {
			locks = append(locks, r.lock)
		}
		waiters[r.lock] = append(waiters[r.lock], r)
	}
	slices.SortFunc(locks, func(a, b *lockState) int { return bytes.Compare(a.key, b.key) })
	for _, lock := range locks {
		buf = append(buf, lock.key...)
		for g := range lock.grants() {
			buf = append(strconv.AppendUint(append(buf, ' '), g.token, 10), ' ')
			if g.id == nil {
				buf = append(buf, '-')
			}
			buf = appendTerms(append(buf, g.id.bytes()...), s.termsOfGrant(g))
			if g.record {
				buf = append(buf, " record"...)
			}
		}
		if lock.holders() == 0 {
			buf = append(buf, " free"...)
		}
		queue := waiters[lock]
		slices.SortFunc(queue, func(a, b *request) int {
			return int(int64(a.place.arrival) - int64(b.place.arrival))
		})
		for _, r := range queue {
			buf = append(append(buf, " < "...), r.id.bytes()...)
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

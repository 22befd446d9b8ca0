package load

import (
	"fmt"
	"sync/atomic"
)

var errTwoHolders = fmt.Errorf("%w: the key is granted while another client holds it", ErrWrong)

// ledger has the last grant of each key. A holder enters its grant before it sends the
// release, so grants are entered in their order, whichever connections they came over.
type ledger []struct {
	token atomic.Uint64
	until atomic.Int64 // pair.until of the holder; 0 if the key is free
}

// enter checks a grant. Its token is 0 if the server has no tokens.
func (l ledger) enter(p *pair, now instant) error {
	if last := l[p.index].token.Swap(p.token); p.token != 0 && p.token <= last {
		return fmt.Errorf("%w: token %d is granted after token %d", ErrWrong, p.token, last)
	}
	if other := l[p.index].until.Swap(int64(p.until)); now < instant(other) {
		return errTwoHolders
	}
	return nil
}

// leave frees the key, unless the lease has ended and the key has a new holder.
func (l ledger) leave(p *pair) { l[p.index].until.CompareAndSwap(int64(p.until), 0) }

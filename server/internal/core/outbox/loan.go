package outbox

import "sync"

// A client that sends thousands of requests at once needs a large buffer for each burst. An idle connection must not keep
// such a buffer, and a new one for each burst would fill the garbage collector's headroom, which is half of the lock table. So
// the connections share the large buffers.

// borrowFrom is the number of bytes from which an outbox borrows a buffer. Its own buffers thus stay below maxSpare.
const borrowFrom = maxSpare / 2

// loan has the large buffers while it is in the pool, and the outbox's own buffers while the outbox has the large ones.
type loan struct {
	lines  []byte
	grants []Grant
}

var loans = sync.Pool{New: func() any { return new(loan) }}

// exchange keeps the given buffers, and returns those that it had, emptied.
func (l *loan) exchange(lines []byte, grants []Grant) ([]byte, []Grant) {
	had := *l
	*l = loan{lines, grants}
	return had.lines[:0], had.grants[:0]
}

// expect is called before so many bytes are appended to the buffer. 0 stands for a single line.
func (o *Outbox) expect(bytes int) {
	if len(o.lines)+bytes >= borrowFrom && o.loan == nil {
		o.borrow()
	}
}

// borrow moves the answers to large buffers.
func (o *Outbox) borrow() {
	o.loan = loans.Get().(*loan)
	lines, grants := o.loan.exchange(o.lines, o.grants)
	o.lines = append(lines, o.lines...)
	o.grants = append(grants, o.grants...)
}

// giveBack returns the buffers of a sent batch to the pool, and returns the outbox's own.
func (l *loan) giveBack(sent Batch) (own Batch) {
	own.Lines, own.Grants = l.exchange(sent.Lines, sent.Grants)
	loans.Put(l)
	return own
}

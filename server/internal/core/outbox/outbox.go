package outbox

import "github.com/stile-lock/stile/server/internal/core/contract"

// Outbox has the answers of one connection that were not sent yet. They are lines in one buffer, so an answer that waits
// makes all later answers wait too. An Outbox is not safe for concurrent use.
type Outbox struct {
	// Closed is set when the connection takes no further answers. The answers that it has taken may still leave.
	Closed bool

	marks      *Marks
	lines      []byte
	grants     []Grant // the new grants among the lines, in order
	waits      []wait  // in the order of their starts
	postponed  postponed
	wantsFlush bool  // an answer has begun to wait for a flush since the last call of WantsFlush
	spare      Batch // memory from Reuse
	loan       *loan // nil unless lines and grants are borrowed
}

// wait says that lines[start:] may not leave before a position of the log is safe.
type wait struct {
	start         int
	pos           uint64
	writeSuffices bool // the change must be written to the node's disk, but need not be flushed
}

// Batch is a number of answers that were taken out of an outbox.
type Batch struct {
	Lines  []byte
	Grants []Grant // the new grants among the lines, in order

	loan *loan // see Outbox
}

// maxSpare is the size of the largest buffer that is kept for reuse.
const maxSpare = 64 << 10

// New returns an empty outbox.
func New(marks *Marks) Outbox { return Outbox{marks: marks} }

// Open returns the buffer. The caller appends one whole line, and passes the result to Put. That line leaves when the log
// is committed up to pos. With the position 0, the line waits only for the earlier answers.
func (o *Outbox) Open(pos uint64) []byte {
	if o.marks.durability != contract.Memory {
		o.awaitCommit(pos)
	}
	o.expect(0)
	return o.lines
}

// Put takes the buffer back. It drops the new line and reports false if the outbox is closed.
func (o *Outbox) Put(lines []byte) bool {
	if o.Closed {
		return false
	}
	o.lines = lines
	return true
}

// awaitCommit makes the next line follow all answers so far, and wait for the commit of a position.
func (o *Outbox) awaitCommit(pos uint64) {
	o.appendPostponed(len(o.postponed.grants))
	o.await(pos, false)
}

// await makes the next line wait for a position.
func (o *Outbox) await(pos uint64, writeSuffices bool) {
	w := wait{len(o.lines), pos, writeSuffices}
	if o.marks.reached(w) {
		return
	}
	last := len(o.waits) - 1
	if last >= 0 && o.waits[last].covers(w) {
		return
	}
	o.waits = append(o.waits, w)
	if !writeSuffices && o.marks.durability == contract.Disk {
		o.wantsFlush = true
	}
}

// covers reports whether a later wait is sure to be over when this one is. The later wait then needs no entry.
func (w wait) covers(later wait) bool {
	return w.pos >= later.pos && (later.writeSuffices || !w.writeSuffices)
}

// Size is the number of bytes in the buffer. Postponed grants don't count.
func (o *Outbox) Size() int { return len(o.lines) }

// Empty reports whether the outbox has no answer.
func (o *Outbox) Empty() bool { return len(o.lines) == 0 && len(o.postponed.grants) == 0 }

// Waits reports whether an answer waits for a mark. It notices that a mark has moved only after a call of Ready.
func (o *Outbox) Waits() bool { return len(o.waits) > 0 || len(o.postponed.grants) > 0 }

// WantsFlush reports whether an answer has begun to wait for the node's disk since the last call. The caller must then ask
// the disk for a flush.
func (o *Outbox) WantsFlush() bool {
	wants := o.wantsFlush
	o.wantsFlush = false
	return wants
}

// Ready returns how many bytes may leave now.
func (o *Outbox) Ready() int {
	if o.Waits() {
		return o.endWaits()
	}
	return len(o.lines)
}

// endWaits forgets the waits that are over, and returns where the first line begins that still waits.
func (o *Outbox) endWaits() int {
	o.appendPostponed(o.committedPostponed())
	over := 0
	for over < len(o.waits) && o.marks.reached(o.waits[over]) {
		over++
	}
	o.waits = o.waits[:copy(o.waits, o.waits[over:])]
	if len(o.waits) == 0 {
		return len(o.lines)
	}
	return o.waits[0].start
}

// Take removes the answers that may leave, and returns them. ready is what Ready has just returned.
func (o *Outbox) Take(ready int) Batch {
	lines, grants, loan := o.lines, o.grants, o.loan
	o.lines, o.grants = o.spare.Lines[:0], o.spare.Grants[:0]
	o.spare, o.loan = Batch{}, nil
	if len(o.waits) == 0 {
		return Batch{lines, grants, loan}
	}
	// The answers that still wait move to the start of the new buffer.
	o.expect(len(lines) - ready)
	o.lines = append(o.lines, lines[ready:]...)
	for i := range o.waits {
		o.waits[i].start -= ready
	}
	leaving := 0
	for leaving < len(grants) && grants[leaving].end <= ready {
		leaving++
	}
	for _, g := range grants[leaving:] {
		g.start -= ready
		g.end -= ready
		o.grants = append(o.grants, g)
	}
	return Batch{lines[:ready], grants[:leaving], loan}
}

// Reuse gives the outbox the memory of a batch that was sent, so that later answers allocate nothing. The caller must not use
// the batch afterwards.
func (o *Outbox) Reuse(sent Batch) {
	if sent.loan != nil {
		sent = sent.loan.giveBack(sent)
	}
	if cap(sent.Lines) <= maxSpare {
		o.spare = sent
	}
}

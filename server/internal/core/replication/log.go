package replication

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/stile-lock/stile/server/internal/core/locktable"
)

// DefaultKeep is how many bytes a Log keeps by default: several seconds at a hundred thousand
// grants and releases a second.
const DefaultKeep = 16 << 20

// blockLen leaves room for the header, so that a whole block fits a frame.
const blockLen = MaxFrame - recordsHeader

// ErrOverrun says that a standby was too slow: the log no longer has the next record for it.
// The standby needs a new stream.
var ErrOverrun = errors.New("replication: the standby is too slow: the log no longer has its next record")

// Log has the last records of a term. It is safe for concurrent use.
//
// The shards append with their locks held, so an append is only a few stores under one more
// lock. The records are in blocks, and the oldest block is reused: the log neither waits for
// a standby nor grows for one.
type Log struct {
	term      Epoch
	forkPoint Position
	start     uint64        // the position before the first record
	pos       atomic.Uint64 // of the last record; written under mu
	done      atomic.Uint64 // see Done

	blockLen int // the constant, or less in tests

	mu     sync.Mutex // guards all below
	blocks []block    // number i is at i % len
	oldest uint64     // the number of the oldest block
	newest uint64     // the number of the block that is appended to

	epoch Epoch // of the last EpochTaken, which a snapshot includes
}

// block has only whole records.
type block struct {
	first uint64 // position of its first record
	count uint64
	data  []byte
}

// NewLog returns the empty log of a term. The fork point is the position of the node's table
// when the node became active. NewLog panics if the term is not above that of the fork point,
// as no standby would follow. keepBytes is the size of the log, at least two blocks of 64 KiB;
// [DefaultKeep] if it is 0 or less.
func NewLog(term Epoch, forkPoint Position, keepBytes int) *Log {
	return NewLogAt(Position{Term: term}, forkPoint, keepBytes)
}

// NewLogAt returns a log that begins after a position. It is for a term that begins there, or
// for a standby that sends records on to others. A standby's log has the zero fork point, as
// it does not have all of the term.
func NewLogAt(position, forkPoint Position, keepBytes int) *Log {
	if keepBytes <= 0 {
		keepBytes = DefaultKeep
	}
	size := min(blockLen, max(2*MaxRecord, keepBytes/2))
	return newLog(position, forkPoint, max(2, keepBytes/size), size)
}

func newLog(position, forkPoint Position, blocks, blockLen int) *Log {
	if !forkPoint.Term.Less(position.Term) {
		panic("replication: the term of a log is not above its fork point")
	}
	l := &Log{
		term:      position.Term,
		forkPoint: forkPoint,
		blocks:    make([]block, blocks),
		blockLen:  blockLen,
	}
	l.blocks[0] = block{first: position.Pos + 1, data: make([]byte, 0, blockLen)}
	l.start = position.Pos
	l.pos.Store(position.Pos)
	return l
}

// Term is the epoch that the term began with.
func (l *Log) Term() Epoch { return l.term }

// ForkPoint is the position in the earlier term that this term continues from.
func (l *Log) ForkPoint() Position { return l.forkPoint }

// Pos is the position of the last record, 0 before the first.
func (l *Log) Pos() uint64 { return l.pos.Load() }

// Position is the position of a table with all changes in the log.
func (l *Log) Position() Position { return Position{l.term, l.pos.Load()} }

// First is the position of the oldest record in the log, or of the first one to come.
func (l *Log) First() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.at(l.oldest).first
}

func (l *Log) at(number uint64) *block { return &l.blocks[number%uint64(len(l.blocks))] }

// Append adds a record and returns its position.
func (l *Log) Append(r *Record) (pos uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.room()
	b.data = AppendRecord(b.data, r)
	b.count++
	if r.Kind == EpochTaken {
		l.epoch = r.Epoch
	}
	return l.pos.Add(1)
}

// AppendChanges adds a record for each change, with no other records between them. It returns
// the position of the last, or Pos if there are no changes.
func (l *Log) AppendChanges(changes []locktable.Change) (pos uint64) {
	if len(changes) == 0 {
		return l.pos.Load()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range changes {
		b := l.room()
		b.data = appendChange(b.data, &changes[i])
		b.count++
	}
	return l.pos.Add(uint64(len(changes)))
}

// room returns the block that the next record goes into.
func (l *Log) room() *block {
	b := l.at(l.newest)
	if len(b.data)+MaxRecord <= l.blockLen {
		return b
	}
	first := b.first + b.count
	l.newest++
	if l.newest-l.oldest == uint64(len(l.blocks)) {
		l.oldest++
	}
	b = l.at(l.newest)
	b.first, b.count = first, 0
	if b.data == nil {
		b.data = l.freeBlock()
	}
	b.data = b.data[:0]
	return b
}

// Done says that nobody reads the records up to the position any more. Their memory is used again, so a
// log whose reader keeps up stays small.
func (l *Log) Done(pos uint64) { l.done.Store(pos) }

// freeBlock returns memory for the newest block.
func (l *Log) freeBlock() (data []byte) {
	old := l.at(l.oldest)
	if old.first+old.count-1 > l.done.Load() {
		return make([]byte, 0, l.blockLen)
	}
	data, old.data = old.data, nil
	l.oldest++
	return data
}

// cursor points between two records of the log.
type cursor struct {
	pos    uint64 // of the record before it
	number uint64 // of the block with the next record
	off    int    // of the next record in the block
}

// seek returns the cursor after the record at pos. It reports false if the log does not have
// all records after it, or ends before it.
func (l *Log) seek(pos uint64) (c cursor, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if pos > l.pos.Load() || pos+1 < l.at(l.oldest).first {
		return cursor{}, false
	}
	number := l.newest
	for l.at(number).first > pos+1 {
		number--
	}
	b := l.at(number)
	c = cursor{pos: pos, number: number}
	if pos == l.pos.Load() {
		c.off = len(b.data)
		return c, true
	}
	_, c.off = span(b.data, len(b.data), pos+1-b.first)
	return c, true
}

// end returns the cursor at the end of the log. It appends the last EpochTaken to buf,
// since the rows of the table don't have it.
func (l *Log) end(buf []byte) (c cursor, state []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.epoch != (Epoch{}) {
		buf = AppendRecord(buf, &Record{Kind: EpochTaken, Epoch: l.epoch})
	}
	return cursor{pos: l.pos.Load(), number: l.newest, off: len(l.at(l.newest).data)}, buf
}

// read appends the next records to buf, and moves the cursor past them: `most` bytes at most,
// up to the position `last`, and only from one block. It returns how many there are.
func (l *Log) read(c *cursor, buf []byte, most int, last uint64) (out []byte, count uint64, err error) {
	start := len(buf)
	buf, left, err := l.copy(c, buf, most)
	if err != nil || left == 0 {
		return buf, 0, err
	}
	// Finding the last whole record takes a while, so it is done without the lock.
	used := len(buf) - start
	if want := last - c.pos; used == most || left > want {
		left, used = span(buf[start:], most, min(left, want))
	}
	c.pos += left
	c.off += used
	return buf[:start+used], left, nil
}

// copy appends the bytes after the cursor, at most `most`. It returns how many records the block
// has after the cursor.
func (l *Log) copy(c *cursor, buf []byte, most int) (out []byte, left uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.number < l.oldest {
		// The block was reused. That is fine if the cursor was at its end.
		if l.at(l.oldest).first != c.pos+1 {
			return buf, 0, ErrOverrun
		}
		c.number, c.off = l.oldest, 0
	}
	b := l.at(c.number)
	if c.off == len(b.data) && c.number < l.newest {
		c.number, c.off = c.number+1, 0
		b = l.at(c.number)
	}
	out = append(buf, b.data[c.off:min(len(b.data), c.off+most)]...)
	return out, b.first + b.count - 1 - c.pos, nil
}

// span returns how many whole records are in the first `most` bytes of b, `count` at most, and
// their length.
func span(b []byte, most int, count uint64) (n uint64, length int) {
	b = b[:min(len(b), most)]
	for n < count && length < len(b) {
		next := recordLen(b[length:])
		if next == 0 {
			break
		}
		n, length = n+1, length+next
	}
	return n, length
}

package replication

// Reader reads all records of a log in order, to store them elsewhere. It is for one goroutine.
type Reader struct {
	log *Log
	cur cursor
}

// NewReader returns a reader of the log's records from the first one on.
func (l *Log) NewReader() (*Reader, error) {
	c, ok := l.seek(l.start)
	if !ok {
		return nil, ErrOverrun
	}
	return &Reader{l, c}, nil
}

// NewReaderAtEnd returns a reader of the records that are appended from now on.
func (l *Log) NewReaderAtEnd() *Reader {
	c, _ := l.end(nil)
	return &Reader{l, c}
}

// Pos is the position of the last record that was read.
func (r *Reader) Pos() uint64 { return r.cur.pos }

// Read appends the next records up to the position `last` to buf, `most` bytes at most. It
// appends nothing if there are none. The error is ErrOverrun: the log no longer has the next one.
func (r *Reader) Read(buf []byte, most int, last uint64) ([]byte, error) {
	buf, _, err := r.log.read(&r.cur, buf, max(most, MaxRecord), last)
	return buf, err
}

// Barrier appends a record that changes nothing, and returns its position.
func (l *Log) Barrier() uint64 {
	l.mu.Lock()
	epoch := l.epoch
	l.mu.Unlock()
	return l.Append(&Record{Kind: EpochTaken, Epoch: epoch})
}

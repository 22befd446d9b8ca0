package replication

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// A frame begins with its kind, the number of its stream, and its own number in the stream,
// from 0, which shows if a frame was lost. The kinds 0x80 to 0x8F are reserved for frames, so
// that other messages can use the same connection.
const (
	frameStart   = 0x80 // the beginning of the stream
	frameRecords = 0x81 // records of the log
	frameRows    = 0x82 // rows of a snapshot
	frameEnd     = 0x83 // the snapshot is complete
)

// MaxFrame is the length of the longest frame.
const MaxFrame = 64 << 10

// minFrame is long enough for any record.
const minFrame = recordsHeader + MaxRecord

const (
	frameHeader   = 1 + 8 + 4                    // kind, stream, number
	recordsHeader = frameHeader + 8 + 4          // first position, count
	rowsHeader    = frameHeader + 8 + 4          // position, count
	endLen        = frameHeader + 8              // position
	startLen      = frameHeader + 1 + 5 + 13 + 8 // mode, term, fork point, position
)

// IsFrame reports whether b is a frame, and not another message between nodes.
func IsFrame(b []byte) bool { return len(b) > 0 && b[0]&0xF0 == 0x80 }

// StreamOf returns the number of a frame's stream, 0 if b is not a frame.
func StreamOf(b []byte) uint64 {
	if !IsFrame(b) || len(b) < frameHeader {
		return 0
	}
	return binary.BigEndian.Uint64(b[1:])
}

// Mode is how a stream begins.
type Mode uint8

const (
	// FromForkPoint: the standby is at the fork point, and gets all records of the term.
	FromForkPoint Mode = iota + 1
	// Tail: the standby has a part of the term, and gets the records after it.
	Tail
	// Snapshot: the standby gets the whole table.
	Snapshot
)

// String names the mode, for logs.
func (m Mode) String() string {
	switch m {
	case FromForkPoint:
		return "from the fork point"
	case Tail:
		return "tail"
	case Snapshot:
		return "snapshot"
	}
	return fmt.Sprintf("mode %d", uint8(m))
}

// start is the first frame of a stream.
type start struct {
	mode      Mode
	term      Epoch
	forkPoint Position
	pos       uint64 // of the record before the first one of the stream
}

// header is the beginning of a frame, after its kind.
type header struct {
	stream uint64
	number uint32 // wraps around
}

func appendHeader(buf []byte, kind byte, h header) []byte {
	buf = binary.BigEndian.AppendUint64(append(buf, kind), h.stream)
	return binary.BigEndian.AppendUint32(buf, h.number)
}

func appendStart(buf []byte, h header, s start) []byte {
	buf = append(appendHeader(buf, frameStart, h), byte(s.mode))
	buf = AppendPosition(AppendEpoch(buf, s.term), s.forkPoint)
	return binary.BigEndian.AppendUint64(buf, s.pos)
}

// decodeStart decodes what follows the header.
func decodeStart(b []byte) (s start, err error) {
	if len(b) != startLen-frameHeader {
		return start{}, errTruncated
	}
	if s.mode = Mode(b[0]); s.mode < FromForkPoint || s.mode > Snapshot {
		return start{}, fmt.Errorf("a stream with an unknown beginning: %v", s.mode)
	}
	if s.term, b, err = DecodeEpoch(b[1:]); err != nil {
		return start{}, err
	}
	if s.forkPoint, b, err = DecodePosition(b); err != nil {
		return start{}, err
	}
	if !s.forkPoint.Term.Less(s.term) {
		return start{}, fmt.Errorf("the term %v is not above its fork point %v", s.term, s.forkPoint)
	}
	s.pos = binary.BigEndian.Uint64(b)
	return s, nil
}

func appendEnd(buf []byte, h header, pos uint64) []byte {
	return binary.BigEndian.AppendUint64(appendHeader(buf, frameEnd, h), pos)
}

// appendBatch begins a frame of records or rows, and setCount completes it.
func appendBatch(buf []byte, kind byte, h header, pos uint64) []byte {
	buf = binary.BigEndian.AppendUint64(appendHeader(buf, kind, h), pos)
	return append(buf, 0, 0, 0, 0)
}

func setCount(frame []byte, count uint64) {
	binary.BigEndian.PutUint32(frame[frameHeader+8:], uint32(count))
}

// Source reads the rows of a table for a snapshot.
type Source interface {
	// Rows appends encoded rows to buf, `max` bytes at most. It returns the position in the log
	// at which they were true: they include all changes up to it and none after it. It never
	// falls from one call to the next. more says that there are further rows; also then a call
	// may return none.
	Rows(max int, buf []byte) (rows []byte, at uint64, more bool)
}

// Sender makes the frames of one stream to one standby. It is for one goroutine.
//
// Invariant: all changes up to cur.pos were sent, as records or in rows. In a snapshot, rows
// are sent after exactly the records up to the position at which they were true. So the standby
// gets each row and each change of it in the right order.
type Sender struct {
	log   *Log
	head  header // of the next frame
	mode  Mode
	cur   cursor
	begun bool
	syncs bool // a snapshot is not sent yet, or not all of it

	// For that snapshot.
	src  Source
	rows []byte // not sent yet
	at   uint64 // the position at which the rows were true
	more bool   // src has more
}

// NewSender returns the sender of a new stream to a standby whose table is at the position
// `have`. The number of the stream is not 0, and differs from those of earlier streams on the
// connection. src is used only if a snapshot is needed.
//
// A standby at the zero position always gets a snapshot, even if the term began with an empty
// table: the standby's table may have entries that belong to no term.
func NewSender(log *Log, stream uint64, have Position, src Source) *Sender {
	s := &Sender{log: log, head: header{stream: stream}, mode: Snapshot, src: src}
	switch {
	case have == (Position{}):
	case have == log.forkPoint:
		if c, ok := log.seek(log.start); ok {
			s.mode, s.cur = FromForkPoint, c
		}
	case have.Term == log.term:
		if c, ok := log.seek(have.Pos); ok {
			s.mode, s.cur = Tail, c
		}
	}
	s.syncs = s.mode == Snapshot
	return s
}

// Mode is how the stream begins.
func (s *Sender) Mode() Mode { return s.mode }

// Pos is the position of the last record that was sent.
func (s *Sender) Pos() uint64 { return s.cur.pos }

// Syncing reports whether a snapshot, or a part of it, is still to be sent.
func (s *Sender) Syncing() bool { return s.syncs }

// Next appends the next frame to buf, `most` bytes at most. It reports false, and returns buf
// as it was, if there is nothing to send now. `most` is raised to the length of a record and
// lowered to MaxFrame where necessary.
//
// The error is ErrOverrun, and ends the stream.
func (s *Sender) Next(most int, buf []byte) (frame []byte, ok bool, err error) {
	frame, ok, err = s.next(most, buf)
	if ok {
		s.head.number++
	}
	return frame, ok, err
}

func (s *Sender) next(most int, buf []byte) (frame []byte, ok bool, err error) {
	most = max(min(most, MaxFrame), minFrame)
	switch {
	case !s.begun:
		s.begun = true
		if s.syncs {
			s.cur, s.rows = s.log.end(make([]byte, 0, MaxFrame))
			s.at, s.more = s.cur.pos, true
		}
		return appendStart(buf, s.head, start{s.mode, s.log.term, s.log.forkPoint, s.cur.pos}), true, nil
	case !s.syncs:
		if s.cur.pos == s.log.Pos() {
			return buf, false, nil
		}
		return s.records(most, buf, math.MaxUint64)
	}
	for len(s.rows) == 0 && s.more {
		s.rows, s.at, s.more = s.src.Rows(most-rowsHeader, s.rows[:0])
	}
	switch {
	case s.cur.pos < s.at:
		return s.records(most, buf, s.at)
	case len(s.rows) > 0:
		at := len(buf)
		buf = appendBatch(buf, frameRows, s.head, s.at)
		count, length := span(s.rows, most-rowsHeader, math.MaxUint64)
		buf = append(buf, s.rows[:length]...)
		setCount(buf[at:], count)
		s.rows = s.rows[:copy(s.rows, s.rows[length:])]
		return buf, true, nil
	}
	s.syncs, s.rows, s.src = false, nil, nil
	return appendEnd(buf, s.head, s.cur.pos), true, nil
}

// records makes a frame of the next records up to the position `last`.
func (s *Sender) records(most int, buf []byte, last uint64) (frame []byte, ok bool, err error) {
	at := len(buf)
	frame = appendBatch(buf, frameRecords, s.head, s.cur.pos+1)
	frame, count, err := s.log.read(&s.cur, frame, most-recordsHeader, last)
	if err != nil || count == 0 {
		return buf, false, err
	}
	setCount(frame[at:], count)
	return frame, true, nil
}

// Sink is the copy that a Receiver updates. A record and its key are valid only during the
// call.
type Sink interface {
	// Apply applies a record to the copy.
	Apply(r *Record)
	// Stage begins a new copy beside the one in use, and drops an earlier one that was not
	// installed.
	Stage()
	// StageApply applies a record to the new copy. It also gets EpochTaken. Such an epoch
	// is known from then on, also if the snapshot is never completed.
	StageApply(r *Record)
	// Install replaces the copy in use with the new one.
	Install()
}

// ErrGap says that a frame is missing or malformed. The standby asks for a new stream, from
// its Position.
var ErrGap = errors.New("replication: gap in the stream")

// Receiver is the standby's side of a stream. It is for one goroutine.
type Receiver struct {
	position Position
	expect   uint64 // the number of the stream; 0: none
	begun    bool
	number   uint32 // of the next frame
	term     Epoch  // of the stream, once begun
	pos      uint64 // of the last record
	syncs    bool   // a snapshot is being received
	rec      Record
}

// NewReceiver returns a receiver for a copy that is at the position.
func NewReceiver(position Position) *Receiver { return &Receiver{position: position} }

// Position is the position of the copy in use. A snapshot changes it only when it is complete.
func (r *Receiver) Position() Position { return r.position }

// Syncing reports whether a snapshot is being received.
func (r *Receiver) Syncing() bool { return r.syncs }

// Expect sets the stream that was asked for; 0: none. The frames of all others are ignored
// from now on, and an unfinished snapshot is dropped.
func (r *Receiver) Expect(stream uint64) {
	r.expect, r.number, r.begun, r.syncs = stream, 0, false, false
}

// Frame applies a frame. After an error, which is an ErrGap, frames are ignored until Expect is
// called again. Records that were applied before the error count for Position.
func (r *Receiver) Frame(frame []byte, sink Sink) error {
	if r.expect == 0 {
		return nil
	}
	err := r.frame(frame, sink)
	if err != nil {
		r.Expect(0)
		return fmt.Errorf("%w: %w", ErrGap, err)
	}
	return nil
}

var errUnknownFrame = errors.New("unknown kind of frame")

func (r *Receiver) frame(frame []byte, sink Sink) error {
	if len(frame) < frameHeader {
		return errTruncated
	}
	kind, stream, number := frame[0], binary.BigEndian.Uint64(frame[1:]), binary.BigEndian.Uint32(frame[9:])
	if kind < frameStart || kind > frameEnd {
		return errUnknownFrame
	}
	if stream != r.expect {
		return nil
	}
	if number != r.number {
		return fmt.Errorf("got frame %d, want %d", number, r.number)
	}
	r.number++
	body := frame[frameHeader:]
	switch {
	case kind == frameStart:
		return r.start(body, sink)
	case !r.begun:
		return errors.New("a frame before the beginning of the stream")
	case len(body) < 8:
		return errTruncated
	}
	pos, body := binary.BigEndian.Uint64(body), body[8:]
	switch kind {
	case frameRecords:
		if pos != r.pos+1 {
			return fmt.Errorf("got records from %d on, after %d", pos, r.pos)
		}
		return r.batch(body, func() {
			r.pos++
			if r.syncs {
				sink.StageApply(&r.rec)
				return
			}
			sink.Apply(&r.rec)
			r.position.Pos = r.pos
		})
	case frameRows:
		if !r.syncs || pos != r.pos {
			return fmt.Errorf("got rows of position %d at %d, in a snapshot: %t", pos, r.pos, r.syncs)
		}
		return r.batch(body, func() { sink.StageApply(&r.rec) })
	}
	if !r.syncs || pos != r.pos || len(body) != 0 {
		return fmt.Errorf("got the end of a snapshot of position %d at %d, in a snapshot: %t", pos, r.pos, r.syncs)
	}
	sink.Install()
	r.syncs, r.position = false, Position{r.term, r.pos}
	return nil
}

func (r *Receiver) start(body []byte, sink Sink) error {
	if r.begun {
		return errors.New("the stream begins twice")
	}
	s, err := decodeStart(body)
	if err != nil {
		return err
	}
	switch s.mode {
	case FromForkPoint:
		if r.position != s.forkPoint {
			return fmt.Errorf("got a stream from the fork point %v, record %d, for a copy at %v", s.forkPoint, s.pos, r.position)
		}
		r.position = Position{s.term, s.pos}
	case Tail:
		if r.position != (Position{s.term, s.pos}) {
			return fmt.Errorf("got a stream from %v, for a copy at %v", Position{s.term, s.pos}, r.position)
		}
	case Snapshot:
		sink.Stage()
		r.syncs = true
	}
	r.begun, r.term, r.pos = true, s.term, s.pos
	return nil
}

// batch calls take for each record, which is then in r.rec.
func (r *Receiver) batch(body []byte, take func()) error {
	if len(body) < 4 {
		return errTruncated
	}
	count, body := binary.BigEndian.Uint32(body), body[4:]
	for ; count > 0; count-- {
		rest, err := DecodeRecord(body, &r.rec)
		if err != nil {
			return err
		}
		body = rest
		take()
	}
	if len(body) > 0 {
		return fmt.Errorf("%d bytes follow the last record of a frame", len(body))
	}
	return nil
}

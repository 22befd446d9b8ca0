package quorum

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/stile-lock/stile/server/internal/core/versions"
)

// State is what a member has on its disk.
type State struct {
	// ID is the identity of the member: a random number with the node's id in its lowest four
	// bits. It was made with the state directory, so a lost disk is a new identity. 0: the
	// directory is empty.
	ID uint64

	// LostEnd: the disk had more than this. The member may have acknowledged what is missing.
	LostEnd bool

	base    *pb.SnapshotMetadata // where the log begins; nil: the member belongs to no cluster yet
	hard    *pb.HardState
	version int // of the highest itemVersion, 0 if there is none

	// See tail.go.
	older          older
	entries        []*pb.Entry // the tail
	tailBytes      int
	afterDiscarded bool // the files still have a log that was discarded
}

// NewID returns an identity for the node.
func NewID(node uint8, random uint64) uint64 { return random>>1&^15 | 1<<62 | uint64(node) }

// nodeOf is the id of the node that the identity was made for.
func nodeOf(id uint64) uint8 { return uint8(id & 15) }

// A batch on the disk is a sequence of items. The first byte of each is its kind.
const (
	itemMember   = iota + 1 // identity
	itemBase                // the log begins here: earlier entries were compacted
	itemReplaced            // the log begins here, and has no entries: another member's log replaced it
	itemHard
	itemEntry
	itemDetached  // the log belongs to no cluster any more: see ForceNewCluster
	itemDiscarded // all items before it are void
	itemVersion   // what follows needs this cluster version: see version.go
)

var errState = errors.New("the state directory has a log that can't be read")

// AppendID appends the first item of an empty state directory to buf.
func AppendID(buf []byte, id uint64) []byte {
	return binary.BigEndian.AppendUint64(append(buf, itemMember), id)
}

func appendBase(buf []byte, kind byte, base *pb.SnapshotMetadata) []byte {
	b, err := proto.Marshal(base)
	if err != nil {
		panic(err) // it has no required fields and no text
	}
	buf = binary.AppendUvarint(append(buf, kind), uint64(len(b)))
	return append(buf, b...)
}

func appendHard(buf []byte, h *pb.HardState) []byte {
	buf = append(buf, itemHard)
	for _, v := range []uint64{h.GetTerm(), h.GetVote(), h.GetCommit()} {
		buf = binary.AppendUvarint(buf, v)
	}
	return buf
}

func appendEntry(buf []byte, e *pb.Entry) []byte {
	buf = append(buf, itemEntry)
	for _, v := range []uint64{e.GetTerm(), e.GetIndex(), uint64(e.GetType()), uint64(len(e.GetData()))} {
		buf = binary.AppendUvarint(buf, v)
	}
	return append(buf, e.GetData()...)
}

// Loader reads the state from the batches on the disk, which need not fit into memory. It refuses those of a later release.
type Loader struct {
	Tail   int // as in Config
	Newest int // the highest version that it reads; 0: versions.Newest. The simulator plays the next release.

	state State
	err   error
}

// Add takes the next batch, and may keep it.
func (l *Loader) Add(batch []byte) {
	s := &l.state
	if l.err == nil {
		l.err = s.loadBatch(batch, s.add)
		if s.version > cmp.Or(l.Newest, versions.Newest) {
			l.err = versions.Later("the log", uint64(s.version))
		}
		// Within a batch, the commit index may come before entries that replace others.
		s.trim(cmp.Or(l.Tail, DefaultTail), s.hard.GetCommit())
	}
}

// State returns the state after the last batch, or the first error.
func (l *Loader) State() (State, error) {
	s := l.state
	if l.err != nil {
		return State{}, l.err
	}
	if next := s.base.GetIndex() + 1; s.first() != next {
		return State{}, fmt.Errorf("%w: the entries from %d to %d are missing", errState, next, s.first()-1)
	}
	if commit := s.hard.GetCommit(); commit > s.last() {
		return State{}, fmt.Errorf("%w: it ends at entry %d, and %d was committed", errState, s.last(), commit)
	}
	if s.hard.GetCommit() < s.older.last {
		s.hard.Commit = new(s.older.last) // an earlier item had it
	}
	return s, nil
}

// loadBatch passes the entries to add, and takes the other items itself.
func (s *State) loadBatch(b []byte, add func(*pb.Entry)) (err error) {
	for len(b) > 0 && err == nil {
		b, err = s.load(b, add)
	}
	return err
}

// setBase drops the entries up to the base.
func (s *State) setBase(base *pb.SnapshotMetadata) {
	if base.GetIndex() >= s.last() {
		s.clear()
	}
	s.keep(base.GetIndex()+1, math.MaxUint64)
	s.base = base
}

// load reads one item and returns what follows it.
func (s *State) load(b []byte, add func(*pb.Entry)) ([]byte, error) {
	kind, b := b[0], b[1:]
	bad := false
	number := func() uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			bad, n = true, 0
		}
		b = b[n:]
		return v
	}
	bytes := func() []byte {
		n := number()
		if n > uint64(len(b)) {
			bad, n = true, 0
		}
		out := b[:n:n]
		b = b[n:]
		return out
	}
	switch kind {
	case itemMember:
		if len(b) < 8 {
			return nil, errState
		}
		s.ID, b = binary.BigEndian.Uint64(b), b[8:]
	case itemDiscarded:
		*s = State{afterDiscarded: s.ID != 0 || s.last() > 0}
	case itemDetached:
		s.detach()
	case itemVersion:
		s.version = max(s.version, int(min(number(), math.MaxInt32)))
	case itemBase, itemReplaced:
		base := new(pb.SnapshotMetadata)
		if err := proto.Unmarshal(bytes(), base); err != nil || bad {
			return nil, errState
		}
		if kind == itemReplaced {
			s.clear()
		}
		s.setBase(base)
	case itemHard:
		s.hard = &pb.HardState{Term: new(number()), Vote: new(number()), Commit: new(number())}
	case itemEntry:
		e := &pb.Entry{Term: new(number()), Index: new(number()), Type: pb.EntryType(number()).Enum()}
		e.Data = bytes()
		if bad {
			return nil, errState
		}
		add(e)
	default:
		// The batch has a right checksum, so this is no damage.
		return nil, &versions.LaterError{What: "the log", Found: fmt.Sprintf("an item of kind %d, which came after version %d", kind, versions.Newest)}
	}
	if bad {
		return nil, errState
	}
	return b, nil
}

// disk has the writes that the engine has asked for. One is under way at a time, and the next one
// has all that came meanwhile: so a slow disk syncs less often.
//
// A commit index alone causes no write at once, because the next entry would wait behind its sync (quorum.md 3). It
// stays in buf, so it reaches the disk no later than the entries that follow it. Raft needs that for changes of the members.
type disk struct {
	busy    bool
	began   Time          // of the write under way
	took    time.Duration // the last write
	ended   Time          // that write
	writing []*pb.Message // what the write under way does for the engine
	waiting []*pb.Message
	buf     []byte
	spare   []byte // the batch of the last write, to be used again when that has ended
	high    uint64 // the highest index of an entry in buf
	due     bool   // buf must be on the disk before the waiting messages are answered

	rewrite   bool   // before the next write, write the whole log again
	rewriting bool   // that is the write under way
	rewriteAt uint64 // the rewrite needs a snapshot that begins after this entry: see awaitsSnapshot
	compactTo uint64 // before the next write, remove the entries up to this one; 0: none
	newFile   bool   // buf begins a snapshot. In a file of its own, it keeps no earlier entries on the disk.

	// As last written, or about to be.
	hard    *pb.HardState
	version int
}

// maxSpare is the size of the largest buffer that is used again.
const maxSpare = 1 << 20

// add queues a MsgStorageAppend.
func (d *disk) add(msg *pb.Message) {
	if snap := msg.GetSnapshot(); snap != nil {
		d.buf = appendBase(d.buf, itemReplaced, snap.GetMetadata())
		d.due = true
	}
	before := d.hard
	if msg.Term != nil || msg.Vote != nil || msg.Commit != nil {
		d.hard = &pb.HardState{Term: new(msg.GetTerm()), Vote: new(msg.GetVote()), Commit: new(msg.GetCommit())}
		d.buf = appendHard(d.buf, d.hard)
	}
	d.due = d.due || raft.MustSync(d.hard, before, len(msg.GetEntries()))
	for _, e := range msg.GetEntries() {
		if v := versionOf(e); v > d.version {
			d.buf, d.version = appendVersion(d.buf, v), v
		}
		d.buf = appendEntry(d.buf, e)
		d.high = max(d.high, e.GetIndex())
		d.newFile = d.newFile || kindOf(e) == entryBegin
	}
	if len(msg.GetResponses()) > 0 || len(msg.GetEntries()) > 0 {
		d.waiting = append(d.waiting, msg)
	}
}

// idle reports whether all writes have ended.
func (d *disk) idle() bool { return !d.busy && len(d.waiting) == 0 }

// flush has the commit index written now, and not with the next entry.
func (d *disk) flush() {
	d.due = len(d.buf) > 0
	d.waiting = append(d.waiting, new(pb.Message))
}

// storeCommitAfter is above clockEvery, so a cluster that holds locks needs no write for the commit index.
const storeCommitAfter = 500 * time.Millisecond

// storeLastCommit has the commit index written when no entry follows. A node that starts without a majority would
// otherwise show a lock that was released long ago.
func (m *Member) storeLastCommit() {
	d := &m.disk
	if len(d.buf) > 0 && d.idle() && m.now-d.ended >= storeCommitAfter {
		d.flush()
	}
}

// write begins the next write, if there is one to do.
func (m *Member) write() {
	d := &m.disk
	if d.busy {
		return
	}
	d.began = m.now
	if d.newFile {
		d.newFile, d.compactTo = false, max(d.compactTo, m.storage.base.GetIndex())
	}
	if d.rewrite && d.compactTo != math.MaxUint64 {
		d.compactTo = 0 // all files go then
	}
	if index := d.compactTo; index != 0 {
		d.compactTo, d.busy = 0, true
		m.env.Compact(index, m.head(index))
		return
	}
	if d.rewrite && !m.awaitsSnapshot() {
		d.rewrite, d.rewriting, d.busy = false, true, true
		m.cfg.Rewrite(m.rewritten())
		return
	}
	if len(d.waiting) == 0 {
		return
	}
	d.busy = true
	d.writing, d.waiting = d.waiting, d.writing[:0]
	if !d.due {
		// Messages that only wait for earlier writes.
		m.written()
		return
	}
	d.due = false
	buf, high := d.buf, d.high
	d.buf, d.spare, d.high = d.spare[:0], nil, 0
	if cap(buf) <= maxSpare {
		d.spare = buf
	}
	m.env.Write(high, buf)
}

// head returns the first batch of a new file. It repeats what is lost with the files before it.
func (m *Member) head(compactTo uint64) []byte {
	if compactTo == math.MaxUint64 {
		return AppendID([]byte{itemDiscarded}, m.id)
	}
	return appendHard(appendBase(AppendID(appendVersion(nil, m.disk.version), m.id), itemBase, m.base()), m.writtenHard())
}

// writtenHard is disk.hard with a commit index that is on the disk: its own may be that of an entry which is not
// written yet.
func (m *Member) writtenHard() *pb.HardState {
	return &pb.HardState{Term: m.disk.hard.Term, Vote: m.disk.hard.Vote, Commit: new(m.applied)}
}

// base returns where the log begins.
func (m *Member) base() *pb.SnapshotMetadata {
	snap, err := m.storage.Snapshot()
	must(err)
	return snap.GetMetadata()
}

// Written reports that the write or compaction under way is on the disk.
func (m *Member) Written(now Time) {
	m.pass(now)
	m.disk.took = m.now - m.disk.began
	m.disk.ended = m.now
	m.written()
	m.step()
}

func (m *Member) written() {
	d := &m.disk
	d.busy, d.rewriting = false, false
	done := d.writing
	d.writing = nil
	for _, msg := range done {
		if snap := msg.GetSnapshot(); snap != nil {
			if m.storage.last() > 0 { // the new log may need the space of the old one
				d.compactTo = max(d.compactTo, snap.GetMetadata().GetIndex())
			}
			m.storage.clear()
			m.storage.setBase(snap.GetMetadata())
			m.replaced(snap.GetMetadata())
		}
		for _, e := range msg.GetEntries() {
			m.storage.add(e)
		}
		m.storage.version = d.version
		for _, r := range msg.GetResponses() {
			m.route(r)
		}
	}
}

package quorum

import (
	"log/slog"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Entries before the tail are read from the disk, a page at a time: for a member that lags, and for this
// node's table after a start, or after it has stepped down with changes that were not committed.

// readBack has the pages, and the reads that are to come.
type readBack struct {
	pages  []*page
	wanted []uint64 // the first entry of each; the first is being read, if any is
}

// page has consecutive entries. It stays until its last one is taken, or nobody takes any.
type page struct {
	entries []*pb.Entry
	taken   bool // since the last look
	until   Time
}

func (p *page) last() uint64 { return p.entries[len(p.entries)-1].GetIndex() }

func (r *readBack) pageOf(index uint64) int {
	return slices.IndexFunc(r.pages, func(p *page) bool { return p.entries[0].GetIndex() <= index && index <= p.last() })
}

// fromPages is Entries for those before the tail.
func (r *readBack) fromPages(from, to, maxSize uint64) []*pb.Entry {
	i := r.pageOf(from)
	if i < 0 {
		if !slices.Contains(r.wanted, from) {
			r.wanted = append(r.wanted, from)
		}
		return nil
	}
	p := r.pages[i]
	entries := portion(p.entries, from, to, maxSize)
	p.taken = true
	if entries[len(entries)-1].GetIndex() == p.last() {
		r.pages = slices.Delete(r.pages, i, i+1)
	}
	return entries
}

// reading is a read of the disk. Until it has ended, only take may use it.
type reading struct {
	log       *engineLog // that it is for
	older     older
	next      uint64
	bytesLeft int
	entries   []*pb.Entry
}

// take picks the next entries from a batch. The files also have entries that were replaced later. These have
// other terms.
func (r *reading) take(batch []byte) (more bool) {
	pick := func(e *pb.Entry) {
		if r.wantsMore() && e.GetIndex() == r.next && e.GetTerm() == r.older.term(r.next) {
			r.entries = append(r.entries, e)
			r.next++
			r.bytesLeft -= sizeOf(e)
		}
	}
	var others State
	return others.loadBatch(batch, pick) == nil && r.wantsMore()
}

func (r *reading) wantsMore() bool { return r.bytesLeft > 0 && r.next <= r.older.last }

// readsBack reports whether the table lacks entries that are only on the disk. Reading them may take minutes.
func (m *Member) readsBack() bool { return m.table.at < m.storage.older.last }

// hasTable reports whether the table is complete, and close to the end of the log.
func (m *Member) hasTable() bool { return m.table.complete && !m.readsBack() }

// trimTail leaves old entries to the disk, unless the files are being repaired from memory.
func (m *Member) trimTail() {
	if m.disk.repairs() {
		return
	}
	upTo := m.table.at
	if m.readsBack() {
		upTo = m.applied
	}
	m.storage.trim(m.cfg.Tail, upTo)
}

// read drops the pages that nobody uses, and begins the next read of the disk.
func (m *Member) read() {
	l := m.storage
	l.pages = slices.DeleteFunc(l.pages, func(p *page) bool {
		if p.taken {
			p.taken, p.until = false, m.now+m.cfg.FailureTimeout
		}
		return m.now > p.until
	})
	if m.reading != nil || m.now < m.readAt {
		return
	}
	l.wanted = slices.DeleteFunc(l.wanted, func(index uint64) bool { return !l.onlyOnDisk(index) || l.pageOf(index) >= 0 })
	if len(l.wanted) > 0 {
		m.reading = &reading{log: l, older: l.older, next: l.wanted[0], bytesLeft: max(m.cfg.Tail/8, 1)}
		m.cfg.Read(m.reading.next, m.reading.take)
	}
}

func (s *State) onlyOnDisk(index uint64) bool {
	return s.base.GetIndex() < index && index <= s.older.last
}

// ReadEnded reports the end of a Config.Read. If that has found damage, FilesLost comes too.
func (m *Member) ReadEnded(now Time) {
	m.pass(now)
	defer m.step()
	r, l := m.reading, m.storage
	m.reading = nil
	if r.log != l {
		return
	}
	from := l.wanted[0]
	l.wanted = l.wanted[1:]
	switch {
	case !l.onlyOnDisk(from):
	case len(r.entries) > 0:
		l.addPage(r.entries, m.now+m.cfg.FailureTimeout)
		if m.engine.leads() {
			m.engine.beat() // it sends entries when a member answers
		}
	case m.table.at < from:
		m.env.Fail("the files of the log have lost entries that this node needs for its lock table: " +
			"check the disk, discard the log and start the node again; " + whatADiscardCosts)
	default:
		m.log(slog.LevelWarn, "entries for a lagging node can't be read from the log's files", slog.Uint64("index", from),
			slog.String("hint", "that node catches up with the next snapshot"))
		m.readAt = m.now + m.cfg.FailureTimeout
	}
}

func (l *engineLog) addPage(entries []*pb.Entry, until Time) {
	// ForceNewCluster has made changes of the members void, but not on the disk.
	for _, e := range l.older.controlEntries {
		if i := e.GetIndex() - entries[0].GetIndex(); i < uint64(len(entries)) {
			entries[i] = e
		}
	}
	l.pages = append(l.pages, &page{entries: entries, until: until})
}

package cluster

import (
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/core/versions"
)

// files is the stored table of a node in a world. Like the table in memory, it is only a position.
type files struct {
	n   *node
	how string // one of statesOfFiles

	note                     Note // the latest one
	wanted, written, flushed content
	writtenAt                Time // the time in the files; 0: it is unknown, as after a reboot
	hangsSince               Time
	flushes                  uint64
}

// Files work, are short of space, are written and not flushed, or are not even written.
var statesOfFiles = []string{"ok", "short", "unflushed", "hangs", "fails"}

func (f *files) set(how string) { f.how, f.hangsSince = how, f.n.w.now }

// content is what files have.
type content struct {
	position replication.Position
	locked   bool
	note     Note
}

// The methods of Disk. Only a replica calls Follow, and the world has none.

func (f *files) Follow(*replication.Log, bool) {}
func (f *files) Flush()                        {}
func (f *files) Note(note Note)                { f.note = note }

// open returns what a new process finds.
func (f *files) open() *Saved {
	f.written.note.Serial, f.written.note.Timed = 0, false
	f.wanted, f.flushed, f.flushes = f.written, f.written, 0
	f.note = f.written.note
	saved := &Saved{Position: f.written.position, Note: f.written.note, DownFor: -1}
	if f.writtenAt != 0 {
		saved.DownFor = f.n.w.now - f.writtenAt
	}
	return saved
}

// losePower loses what is not flushed.
func (f *files) losePower() { f.written, f.writtenAt = f.flushed, 0 }

// write writes and flushes as much as the disk allows, and reports whether there was anything.
func (f *files) write() bool {
	if f.how == "hangs" || f.how == "fails" {
		return false
	}
	if !f.n.diverged { // the position of a diverged table is not that of its records
		f.wanted.position, f.wanted.locked = f.n.position, f.n.locked
	}
	f.wanted.note = f.note
	if f.n.m.Version() < versions.GuardedTable {
		f.wanted.note.Identity = Identity{}
	}
	writes, flushes := f.written != f.wanted, f.flushed != f.wanted && f.how != "unflushed"
	if writes || f.wanted.note.Timed {
		f.written, f.writtenAt = f.wanted, f.n.w.now
	}
	if flushes {
		f.flushed = f.wanted
		f.flushes++
	}
	if writes || flushes {
		f.report()
	}
	return writes || flushes
}

// report tells the member how far the files have come.
func (f *files) report() {
	var busyFor time.Duration
	if f.how == "hangs" {
		busyFor = f.n.w.now - f.hangsSince
	}
	f.n.m.Stored(f.n.w.now, DiskState{
		Written: f.written.position, Flushed: f.flushed.position, Serial: f.flushed.note.Serial,
		BusyFor: busyFor, Flushes: f.flushes, Short: f.how == "short", Failed: f.how == "fails",
	})
	f.n.endIfLeaving()
}

// The methods of actions that concern the stored table.

func (n *node) Restored() bool { return n.restored }
func (n *node) Used() bool     { return n.locked }
func (n *node) StandStill()    {}
func (n *node) Stored(uint64)  {}

func (n *node) Restore(at replication.Position, _ func(func(*replication.Record)) error, _ InParts) (replication.Epoch, int, error) {
	n.position, n.restored, n.locked = at, true, n.files.written.locked
	if n.locked {
		return at.Term, 1, nil
	}
	return at.Term, 0, nil
}

func (n *node) FailForeign(reason string) { n.Fail("the table is foreign: " + reason) }

func (n *node) Written(pos uint64) {
	if !n.m.stores() {
		n.w.fatalf("node %d has no disk, and reports a write", n.id)
	}
	if pos != waitsForNothing {
		n.show("written", "answers to releases up to %d", pos)
	}
}

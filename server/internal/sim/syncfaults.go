package sim

import (
	"syscall"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/wal"
	"github.com/stile-lock/stile/server/internal/storage/wal/waltest"
)

// syncFaults are the kinds of faults that only sync mode has.
var syncFaults = []fault{
	{"crashes", (*Sim).faultCrashes},
	{"power-cuts", (*Sim).faultPowerCuts},
	{"stops", (*Sim).faultStops},
	{"long-downtime", (*Sim).faultLongDowntime},
	{"table-disk", (*Sim).faultTableDisk},
	{"shortage", (*Sim).faultShortage},
	{"slow-standby", (*Sim).faultSlowStandby},
	{"clock-jump", (*Sim).faultClockJump},
	{"foreign-table", (*Sim).faultForeignTable},
}

// someNodes draws running nodes: often all, and mostly the active one.
func (s *Sim) someNodes() (some []*node) {
	all, first := s.chance(0.4), s.victim()
	for _, n := range s.alive() {
		if all || n == first || s.chance(0.4) {
			some = append(some, n)
		}
	}
	return some
}

func (s *Sim) faultCrashes() {
	for _, n := range s.someNodes() {
		n.proc.end("killed", s.lostResets())
		s.restart(n, s.anyTime())
	}
}

func (s *Sim) faultPowerCuts() {
	for _, n := range s.someNodes() {
		s.hostDown(n, s.anyTime())
	}
}

// faultStops stops nodes at about the same time, so that a handoff may go to one that stops next.
func (s *Sim) faultStops() {
	spread := pick(s, 0, 10*s.plan.latency, 300*time.Millisecond)
	for _, n := range s.someNodes() {
		p := n.proc
		s.after(s.between(0, spread), p.stop)
		s.awaitEnd(n, p, s.anyTime())
	}
}

// faultLongDowntime keeps a node down until the others have stopped waiting for it, and its leases have ended.
func (s *Sim) faultLongDowntime() {
	n := s.victim()
	if !s.crash(n) {
		return
	}
	lasts := s.plan.peerWait + s.between(0, 5*time.Second)
	s.restart(n, lasts)
	if s.counts["fault: long-downtime"] == 1 {
		s.plan.chaos = max(s.plan.chaos, s.now+lasts+time.Second)
	}
}

func (s *Sim) faultTableDisk() {
	n := s.victim()
	d := &n.disk
	until := s.now + s.between(500*time.Millisecond, 4*time.Second)
	kind := pick(s, "is slow", "fails", "hangs in flushes", "hangs", "is short of space")
	s.logf("the disk of n%d %s until %v", n.id, kind, until)
	s.count("the disk " + kind)
	s.disturbFor(n.id, until+time.Second, false) // a node tries again every second
	switch kind {
	case "is slow":
		d.slowUntil = until
	case "fails":
		d.badUntil = until
	case "hangs":
		d.writesHang, d.flushesHang, d.epochHangs = until, until, until
	case "hangs in flushes":
		d.flushesHang = until
	default:
		d.fill(s.rng.Int64N(1000*s.plan.unit), until)
	}
}

// faultSlowStandby delays all packets of a node, which may become active meanwhile.
func (s *Sim) faultSlowStandby() {
	active := s.active()
	if active == nil {
		return
	}
	least := pick(s, 0, 20*time.Millisecond, 120*time.Millisecond)
	s.delayPackets(s.another(active), least, least+pick(s, 0, 150*time.Millisecond), s.between(time.Second, 6*time.Second))
}

func (s *Sim) delayPackets(n *node, least, most, lasts Time) {
	s.logf("the packets of n%d take %v to %v longer, for %v", n.id, least, most, lasts)
	n.delay = packetDelay{least, most, s.now + lasts}
	s.ages.delayed(s.now + lasts)
	s.disturbFor(n.id, s.now+lasts, false)
}

// packetDelay is added to each packet between a node and its peers.
type packetDelay struct{ least, most, until Time }

func (s *Sim) addedDelay(from, to int) (d Time) {
	if max(from, to) >= len(s.nodes) {
		return 0
	}
	for _, n := range []*node{s.nodes[from], s.nodes[to]} {
		if s.now < n.delay.until {
			d += s.between(n.delay.least, n.delay.most)
			s.history.overdueAt = max(s.history.overdueAt, s.now)
		}
	}
	return d
}

// faultClockJump sets the wall clock of a node by far more than a lease, often while the node is down.
func (s *Sim) faultClockJump() {
	n := s.victim()
	if s.chance(0.5) && s.crash(n) {
		s.restart(n, s.anyTime())
	}
	jump := s.between(-2*time.Hour, 2*time.Hour)
	if s.losesDisks() {
		jump = max(jump, -jump) // see faultClock
	}
	if n.clockOffset+jump < 3*time.Hour { // see maxLead
		n.clockOffset += jump
	}
	s.logf("the clock of n%d is %v off", n.id, n.clockOffset)
}

// use calls f, which uses the files of the table.
func (d *disk) use(f func()) {
	if d.s.now < d.badUntil {
		d.files.Fail = func() error { return errDisk }
	}
	d.files.NoNewFiles = d.s.now < d.noFilesUntil
	f()
	d.files.Fail, d.files.NoNewFiles = nil, false
}

func (d *disk) flushTime() Time {
	s := d.s
	if s.now < d.slowUntil {
		return s.between(100*time.Millisecond, 1500*time.Millisecond)
	}
	return s.between(s.plan.flush/2, s.plan.flush*3/2)
}

// tableWorks reports whether no fault keeps the node from storing its table. After one, it tries again within a second.
func (d *disk) tableWorks() bool {
	last := max(d.badUntil, d.slowUntil, d.writesHang, d.flushesHang, d.fullUntil, d.noFilesUntil)
	return last == 0 || d.s.now >= last+time.Second
}

// repair ends the faults of a disk, except those of quorum mode.
func (d *disk) repair() {
	d.badUntil, d.slowUntil, d.writesHang, d.flushesHang, d.fullUntil = 0, 0, 0, 0, 0
	d.noFilesUntil, d.shortage = 0, shortage{}
	if d.s.plan.sync {
		d.epochHangs = 0
	}
}

// fill lets other programs take the volume, except for the node's files and some free bytes.
func (d *disk) fill(free int64, until Time) {
	d.capacity, d.fullUntil, d.isCrowded = d.files.Bytes()+free, until, false
	d.shortage = shortage{}
}

// space is tablefile.Config.Space.
func (d *disk) space() (free, size int64) {
	if d.s.now >= d.fullUntil {
		return largestVolume, largestVolume
	}
	if d.isCrowded {
		d.capacity = min(d.capacity, d.files.Bytes())
	}
	return max(0, d.capacity-d.files.Bytes()), largestVolume
}

// limitedFiles are files that can't grow beyond the free space.
type limitedFiles struct {
	*waltest.Disk
	disk *disk
}

func (l limitedFiles) Open(name string, size int64) (wal.File, error) {
	file, err := l.Disk.Open(name, size)
	return limitedFile{file, l.disk}, err
}

func (l limitedFiles) Rename(from, to string) error {
	if from == wal.SpareName {
		l.disk.switches++
	}
	return l.Disk.Rename(from, to)
}

type limitedFile struct {
	wal.File
	disk *disk
}

func (f limitedFile) WriteAt(b []byte, offset int64) (int, error) {
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	free, _ := f.disk.space()
	fits := size + free - offset
	if fits >= int64(len(b)) {
		return f.File.WriteAt(b, offset)
	}
	f.disk.s.count("writes to a full disk")
	written, _ := f.File.WriteAt(b[:max(0, fits)], offset) // it fails in any case
	return written, syscall.ENOSPC
}

package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/storage/wal"
)

// quorumFaults are the further kinds of faults in quorum mode. Unlike the others they may let time pass.
var quorumFaults = []fault{
	{"depose", (*Sim).faultDepose},
	{"hung-disk", (*Sim).faultHungDisk},
	{"large-frames", (*Sim).faultLargeFrames},
	{"backup", (*Sim).faultBackup},
	{"lost-end", (*Sim).faultLostEnd},
	{"lost-files", (*Sim).faultLostFiles},
	{"leak", (*Sim).faultLeak},
}

// mishap may kill a process at a delicate moment, in a run that may have any fault.
func (s *Sim) mishap(p *process, chance float64, what string) bool {
	if s.quiet || p.dead || s.opt.Partitions || slices.Contains(s.opt.Faults, "none") || !s.chance(chance) {
		return false
	}
	s.count(what)
	s.crash(p.n)
	s.restart(p.n, s.anyTime()/2)
	return true
}

// whole reports whether all nodes run, and have on their disks that all are members.
func (s *Sim) whole() bool {
	if len(s.alive()) < len(s.nodes) {
		return false
	}
	for _, n := range s.nodes {
		e := n.proc.quorum.Engine()
		if n.proc.interrupt != nil {
			e = n.proc.synced
		}
		if e.Changing || slices.ContainsFunc(s.nodes, func(o *node) bool { return !slices.Contains(e.Voters, o.proc.quorum.Engine().ID) }) {
			return false
		}
	}
	return s.active() != nil
}

// redundant reports whether one node may lose its data. For more it takes an operator.
func (s *Sim) redundant() bool { return len(s.nodes) >= 3 && s.whole() }

// uncalm returns a problem unless there is no fault, and all nodes have caught up.
func (s *Sim) uncalm() string {
	restartIsDue := slices.ContainsFunc(s.nodes, func(n *node) bool { return n.incompatible })
	if !s.well() || slices.Max(s.refused) > s.now || restartIsDue {
		return "a fault goes on"
	}
	return s.uncaughtUp()
}

// uncaughtUp returns a problem unless the cluster is whole, and all nodes follow the active one.
func (s *Sim) uncaughtUp() string {
	if !s.whole() {
		return "not all nodes are members, or none is active"
	}
	term := s.active().proc.quorum.Engine().Term
	for _, n := range s.nodes {
		e := n.proc.quorum.Engine()
		if e.Term != term || e.InDoubt || n.proc.filesLost || !n.proc.member.Status().Complete {
			return fmt.Sprintf("n%d does not follow", n.id)
		}
	}
	return ""
}

// wipe replaces the disk of a member.
func (s *Sim) wipe(n *node) {
	if !s.redundant() {
		return
	}
	if s.chance(0.5) {
		s.faultAllDown() // no leader is left that knows what the node had acknowledged
	}
	s.crash(n)
	n.loseDisk()
	s.count("disks replaced")
	s.restart(n, s.anyTime())
	if s.chance(0.3) {
		s.isolate(n)
	}
}

// faultDepose cuts the active node off from everybody, so that its table may stand still. When another
// node is active, both are asked for a held key in ways that change nothing, the old one last.
func (s *Sim) faultDepose() {
	old := s.active()
	if old == nil {
		return
	}
	try := func(n *node) {
		if n.proc != nil {
			n.ask(request{op: protocol.OpWho, key: "held", wait: protocol.NoQueue})
			n.ask(request{op: protocol.OpAcquire, key: "held", wait: protocol.NoQueue, lease: 2 * failureTimeout})
		}
		s.run(10*s.plan.latency + 5*time.Millisecond)
	}
	try(old)
	d := 2*failureTimeout + s.anyTime()/2
	s.cutOff(old, d)
	for end := s.now + d; s.now < end; s.run(5 * time.Millisecond) {
		if i := slices.IndexFunc(s.nodes, func(n *node) bool { return n != old && n.proc != nil && n.proc.active() }); i >= 0 {
			try(s.nodes[i])
			try(old)
			return
		}
	}
}

// longHang is more than a member waits for its disk.
const longHang = 7500 * time.Millisecond

func (s *Sim) faultHungDisk() {
	n := s.victim()
	// A write that hangs already ends no sooner, so the checks must not take the disk for well.
	n.disk.logHangs = max(n.disk.logHangs, s.now+s.between(0, longHang))
	n.disk.epochHangs = n.disk.logHangs
	s.logf("the disk of n%d hangs until %v", n.id, n.disk.logHangs)
}

// faultLargeFrames is a wrong MTU: heartbeats arrive, and changes don't.
func (s *Sim) faultLargeFrames() {
	n, until := s.victim(), s.now+s.between(0, 8*failureTimeout)
	for _, o := range s.nodes {
		if s.chance(0.75) {
			s.logf("large frames of n%d don't reach n%d until %v", n.id, o.id, until)
			s.lossy[s.way(n.id, o.id)] = until
		}
	}
	s.ages.delayed(until)
}

// damage lets the files of a node lose data. There is no other fault until the node has a whole log again:
// only the active node can notice some damage, and damage to a majority needs an operator.
func (s *Sim) damage(n *node, do func()) {
	began, quiet := s.now, s.quiet
	s.quiet = true
	s.await(settleLate, s.uncalm)
	n.disk.damaged = true
	do()
	committed := uint64(0)
	s.await(settleLate, func() string {
		if !s.whole() || n.proc.quorum.Engine().InDoubt || n.proc.filesLost || n.proc.wal.Check() != nil {
			return fmt.Sprintf("the log of n%d is not whole", n.id)
		}
		if committed == 0 {
			committed = s.active().proc.quorum.Engine().Commit
		}
		return when(n.proc.quorum.Engine().Applied < committed, "the damaged node has not caught up")
	})
	s.quiet = quiet
	n.disk.damaged, n.disk.backup = false, nil
	s.plan.chaos += (s.now - began) / 2
}

// faultBackup makes backups, and starts a node from the one before.
func (s *Sim) faultBackup() {
	// The log of a replaced member needs an operator: see TestReplacedMember.
	if n := s.victim(); s.redundant() && n.disk.backup != nil && n.disk.backupID == n.proc.quorum.Engine().ID {
		s.restore(n)
	}
	for _, n := range s.alive() {
		if n.disk.backup == nil || s.chance(0.3) {
			n.disk.backup, n.disk.backupID = n.disk.files.Clone(), n.proc.quorum.Engine().ID
		}
	}
}

func (s *Sim) restore(n *node) {
	s.damage(n, func() {
		s.logf("n%d is restored from a backup", n.id)
		s.count("disks restored")
		n.kill()
		s.await(settleLate, func() string {
			a := s.active()
			return when(a == nil || !a.proc.quorum.Engine().Settled, "no other node is active")
		})
		delete(s.agreed.votes, n.disk.backupID)
		n.disk.files = n.disk.backup
		n.start()
	})
}

// faultLostEnd cuts off the end of a node's log. Only that node and the active one have those changes, and
// all nodes restart, the active one last.
func (s *Sim) faultLostEnd() {
	if !s.redundant() {
		return
	}
	n := s.another(s.active())
	s.damage(n, func() {
		active := s.active()
		if active == n {
			return
		}
		s.logf("the log of n%d loses its end", n.id)
		s.count("ends of logs lost")
		name, before := n.lastFile()
		for _, o := range s.nodes {
			if o != n && len(s.nodes) == 3 {
				s.cut(active.id, o.id, failureTimeout/2)
			}
		}
		s.rush()
		s.run(failureTimeout / 2)
		for _, o := range s.alive() {
			o.kill()
		}
		if last, _ := n.lastFile(); last == name {
			n.disk.files.Put(name, before) // it is shorter, or has unused space in place of the last writes
		}
		s.restart(active, 3*failureTimeout)
		for _, o := range s.nodes {
			s.restart(o, 0)
		}
	})
}

func (n *node) lastFile() (name string, content []byte) {
	for file, data := range n.disk.files.Files() {
		if file != wal.MarkName && file > name {
			name, content = file, slices.Clone(data)
		}
	}
	return name, content
}

// faultLostFiles empties the files of a running node, which notices that.
func (s *Sim) faultLostFiles() {
	n := s.victim()
	s.damage(n, func() {
		// A cut that has just ended can still depose the active node. It would then need its files, and give up.
		s.run(4 * failureTimeout) // more than the timeout of any node
		s.await(settleLate, s.uncalm)
		s.logf("the files of n%d are cleaned up", n.id)
		n.loseFiles()
	})
	if s.chance(0.5) && s.crash(n) {
		s.restart(n, s.anyTime())
	}
}

func (n *node) loseFiles() {
	for name := range n.disk.files.Files() {
		if name != wal.MarkName {
			n.disk.files.Cut(name, 0)
		}
	}
	n.proc.filesLost = true
	n.proc.quorum.FilesLost(n.proc.clock())
}

package sim

import (
	"bytes"
	"math/bits"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/history"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
)

// checks is the state of the checks.
type checks struct {
	tokens    map[uint64]int // the node that made each
	resources map[string]uint64
	holds     map[string][]*hold
	adopted   map[string]Time // when the key was last merged from another active node
	broken    map[uint64]bool // tokens of locks that were broken by an operator
	revoked   map[uint64]bool // and of those that were broken softly
	longest   Time            // lease that was ever granted or asked for

	terms   []*term
	byEpoch map[replication.Epoch][]*term // a node that loses its disk can use an epoch twice

	fates      fates
	allowance  Time // by which leases may have been extended since the run began
	tookOverAt Time
	sleepers   []string
	standstill standstill

	failbackUntil Time // see noteStepDown

	debts      []*fate // whose confirmed leases may not have ended yet
	splitNodes uint    // those on the sides of a split brain that has not ended, as bits
	reunitedAt Time    // when the last one ended
	gaps       []gap

	ages     ages
	promises promises
	values   values
	history  historyChecks
	agreed   agreed
	owners   map[string]string // by nonce, as in a digest; "": standbys may not know it

	originals  map[entryID]original // by the last entry of their snapshot
	spentSince map[[16]byte]Time    // see noteSpent
	rows       []locktable.Change   // a buffer

	disturbed []disturbance
	cuts      []int  // open ones, by from*nodes+to
	healedAt  []Time // when the last one ended

	together [][]Time // since when two nodes have both been active, 0 if they are not
	service  service

	monitoring bool // the present event is a monitor's

	probes int
	digest []byte
}

// term is the time of one active node.
type term struct {
	number  uint64
	epoch   replication.Epoch
	by      *process
	start   uint64 // its first position
	began   Time
	waited  Time // since the start of its process, or since another node was active
	base    replication.Position
	floor   uint64            // the highest token of the table that it began with
	digests map[uint64]uint64 // of its table, by position
	// answered are positions of changes that were answered in sync mode while
	// some standby was in sync.
	answered []answeredAt
	spent    map[string]Time // nonces
	healedAt []Time          // as when it began
	// outranksLater: a later term has a lower epoch, so its gap doesn't reach this one (sync-mode.md 5).
	outranksLater bool
	merged        bool // another active node has merged its table, from its node or from a standby (priority-failover.md 7)
}

type answeredAt struct {
	pos     uint64
	at      Time
	members uint
	what    string
}

// disturbance is a fault that may have broken links.
type disturbance struct {
	from, to Time
	nodes    uint // as bits
	cut      bool // several nodes may go on as active
}

func (s *Sim) initChecks() {
	s.originals = make(map[entryID]original)
	s.spentSince = make(map[[16]byte]Time)
	s.tokens = make(map[uint64]int)
	s.resources = make(map[string]uint64)
	s.adopted = make(map[string]Time)
	s.revoked = make(map[uint64]bool)
	s.broken = make(map[uint64]bool)
	s.holds = make(map[string][]*hold)
	s.owners = make(map[string]string)
	s.history = historyChecks{audited: make(map[ending]history.Grant), standing: make(map[uint64]auditedEnd), enders: make(map[uint64][]*process)}
	s.fates = newFates()
	s.ages.init()
	s.initPromises()
	s.values = values{of: make(map[uint64]string), records: make(map[uint64]answer)}
	s.agreed = agreed{votes: make(map[uint64]vote), ended: make(map[string]Time)}
	s.byEpoch = make(map[replication.Epoch][]*term)
	s.cuts = make([]int, s.plan.nodes*s.plan.nodes)
	s.healedAt = make([]Time, len(s.cuts))
	for range s.plan.nodes {
		s.together = append(s.together, make([]Time, s.plan.nodes))
	}
}

// shake notes that something has happened to a node.
func (s *Sim) shake(id int) { s.disturb(1<<id, false) }

func (s *Sim) disturb(nodes uint, cut bool) {
	s.standstill.faultAt = s.now
	s.disturbed = append(s.disturbed, disturbance{s.now, s.now, nodes, cut})
}

// disturbFor notes a fault of a node until a moment. cut: its links may be silent,
// though all processes run.
func (s *Sim) disturbFor(id int, until Time, cut bool) {
	s.standstill.faultAt = s.now
	s.disturbed = append(s.disturbed, disturbance{s.now, until, 1 << id, cut})
}

func (s *Sim) cutBegins(from, to int) {
	if from < s.plan.nodes && to < s.plan.nodes {
		s.cuts[from*s.plan.nodes+to]++
		s.ages.delayed(s.now)
		s.disturb(1<<from|1<<to, true)
	}
}

func (s *Sim) cutEnds(from, to int) {
	if from < s.plan.nodes && to < s.plan.nodes {
		s.cuts[from*s.plan.nodes+to]--
		s.healedAt[s.way(from, to)] = s.now
		s.ages.delayed(s.now)
		s.disturb(1<<from|1<<to, true)
	}
}

// single reports whether all faults since a moment concern the same node, and which
// nodes that may be. cut: links were cut, too. calm: there was no fault at all.
func (s *Sim) single(since Time) (which uint, cut, calm bool) {
	calm = true
	// Earlier faults may still have an effect.
	since -= 3 * failureTimeout
	which = 1<<s.plan.nodes - 1
	for i := len(s.disturbed) - 1; i >= 0; i-- {
		if d := &s.disturbed[i]; d.to >= since {
			which &= d.nodes
			cut = cut || d.cut
			calm = false
		}
	}
	for i, n := range s.cuts {
		if n > 0 {
			which &= 1<<(i/s.plan.nodes) | 1<<(i%s.plan.nodes)
			cut, calm = true, false
		}
	}
	for _, n := range s.expected() {
		if n.proc == nil || n.proc.paused {
			which &= 1 << n.id
			calm = false
		} else if n.proc.incompatible { // it has no links, and may be active too (priority-failover.md 2)
			which &= 1 << n.id
			cut, calm = true, false
		}
	}
	return which, cut, calm
}

// checkToken checks each token as it is made.
func (s *Sim) checkToken(p *process, token uint64) {
	if by, known := s.tokens[token]; known {
		s.fail("token %d was given twice, by n%d and by n%d", token, by, p.n.id)
	}
	s.tokens[token] = p.n.id
	if token <= p.lastToken {
		s.fail("n%d: token %d follows %d", p.n.id, token, p.lastToken)
	}
	p.lastToken = token
	if h := p.highest(); token <= h {
		s.fail("n%d: token %d is given, and %d is in its table", p.n.id, token, h)
	}
	if p.n.proc != p {
		s.fail("n%d: a process that has ended grants", p.n.id)
	}
	if !p.active() {
		s.fail("n%d grants and is not active", p.n.id)
	}
	switch p.mode {
	case contract.Serve, contract.Ending:
	default:
		// After it has merged the table of another active node it serves again.
		if !p.within {
			s.fail("n%d grants in mode %v", p.n.id, p.mode)
		}
	}
}

// checkEpoch checks the first tokens of an epoch: they must be above all tokens that
// the node, and those that it can reach, know.
func (s *Sim) checkEpoch(p *process, e replication.Epoch, start uint32) {
	first := fencing.Token(e.N, e.Node, start) + 1
	merges := p.log != nil && p.shards[0].admit.Table.Standby() // then it takes a higher one before it serves
	if !merges && first <= p.highest() || first <= p.lastToken {
		s.fail("n%d: tokens from %d on, and %d is in its table", p.n.id, first, max(p.highest(), p.lastToken))
	}
	if d := p.n.disk.epoch; d.Compare(e) < 0 {
		s.fail("n%d gives tokens of %v, and has %v on its disk", p.n.id, e, d)
	}
	if p.log != nil || s.plan.quorum {
		return // those of the other nodes were checked when its term began, or are in its log
	}
	for _, o := range s.nodes {
		q := o.proc
		if q == nil || q == p || q.paused || q.active() || !s.linked(p, q) {
			continue
		}
		if r := s.termAt(q.position()); r != nil && s.now-r.began < 250*time.Millisecond {
			continue // its heartbeat may not have reached the candidate yet
		}
		if first <= q.highest() {
			s.fail("n%d becomes active with tokens from %d on, and n%d, which it reaches, knows %d", p.n.id, first, o.id, q.highest())
		}
	}
}

// linked reports whether two processes have both links, and neither had a fault
// lately.
func (s *Sim) linked(p, q *process) bool {
	for _, v := range s.statusOf(p).Peers {
		if int(v.ID) == q.n.id && !v.Reachable {
			return false
		}
	}
	a, b := p.outs[q.n.id], p.ins[q.n.id]
	return a != nil && a.aUp && a.bUp && a.b == q && b != nil && b.aUp && b.bUp && b.a == q
}

func (p *process) highest() (token uint64) {
	for _, sh := range p.shards {
		token = max(token, sh.admit.Table.HighestToken())
	}
	return token
}

// checkTerm is called when a term begins.
func (s *Sim) checkTerm(p *process, l *replication.Log) {
	r := &term{
		number: uint64(len(s.terms) + 1), epoch: l.Term(), by: p, start: l.Pos(), began: s.now, base: l.ForkPoint(),
		digests: make(map[uint64]uint64), spent: make(map[string]Time), healedAt: slices.Clone(s.healedAt),
	}
	s.logf("n%d: term %d, %v, begins at %v", p.n.id, r.number, r.epoch, r.base)
	s.count("terms")
	p.view.promoted(p)
	if s.plan.quorum {
		s.terms, p.term = append(s.terms, r), r
		return
	}
	for _, old := range s.byEpoch[r.epoch] {
		last := old.start
		for pos := range old.digests {
			last = max(last, pos)
		}
		if r.start <= last {
			s.fail("n%d begins the term %v again, at %d", p.n.id, r.epoch, r.start)
		}
	}
	if p.told {
		s.fail("n%d takes the role though it is stopping", p.n.id)
	}
	if old := s.termAt(r.base); old != nil && !p.diverged {
		s.compare(p, old, r.base.Pos, "at its promotion")
	}
	handedOff := p.member.Status().RoleReason == "the active node handed off its role"
	s.allowTakeover(handedOff)
	if !handedOff {
		s.noteTakeover(p)
	}
	s.checkWitness(p)
	s.noteSuccessor(l.ForkPoint())
	s.checkBeside(p, r)
	if s.plan.sync {
		s.noteSplit(p)
	}
	if s.plan.sync && !handedOff {
		s.noteGap(p, r)
	}
	r.waited = s.now - max(p.begun, s.standstill.activeAt)
	s.terms = append(s.terms, r)
	s.byEpoch[r.epoch] = append(s.byEpoch[r.epoch], r)
	p.term = r
	if s.plan.sync {
		s.noteCauses(p)
		s.noteStranded(p)
		s.checkLoss(p, r)
	}
	r.digests[r.start] = s.digestOf(p)
}

// checkWitness fails if a node becomes active though a node that it can reach has a
// link to an active one. After a handoff there is no second active node.
func (s *Sim) checkWitness(p *process) {
	if p.member.Status().RoleReason == "the active node handed off its role" {
		for _, g := range s.nodes {
			if g.proc != nil && g.proc != p && g.proc.active() && g.proc.log != nil && g.proc.log.Term() == p.log.ForkPoint().Term {
				s.fail("n%d takes a role that n%d still has", p.n.id, g.id)
			}
		}
		return
	}
	for _, w := range s.nodes {
		if w.proc == nil || w.proc == p || !s.steady(p.n, w) {
			continue
		}
		for _, a := range s.nodes {
			if a != w && a.proc != nil && a.proc != p && a.proc.active() && s.steady(w, a) && s.now-a.proc.term.began > failureTimeout {
				s.fail("n%d becomes active, and n%d, which it reaches, has a link to n%d, which is", p.n.id, w.id, a.id)
			}
		}
	}
}

// checkBeside fails if a node without a table becomes active while an incompatible peer answers (priority-failover.md 2).
func (s *Sim) checkBeside(p *process, r *term) {
	if r.base != (replication.Position{}) || p.diverged {
		return
	}
	since := max(p.begun, s.now-4*failureTimeout)
	for _, o := range s.nodes {
		q := o.proc
		if q == nil || q == p || q.incompatible == p.incompatible || q.paused || !o.isIn(p.peers) ||
			s.cuts[p.n.id*s.plan.nodes+o.id] > 0 || s.cuts[o.id*s.plan.nodes+p.n.id] > 0 {
			continue
		}
		calm := true
		for _, d := range s.disturbed {
			mine, theirs := d.nodes&(1<<p.n.id) != 0, d.nodes&(1<<o.id) != 0
			if d.to >= since && (theirs || mine && (d.cut || d.to > p.begun)) {
				calm = false
			}
		}
		if calm {
			s.fail("n%d becomes active with nothing, although n%d answers it and can't be linked with it", p.n.id, o.id)
		}
	}
}

// steady reports whether two nodes have been able to reach each other for long.
func (s *Sim) steady(n, o *node) bool {
	p, q := n.proc, o.proc
	if p.paused || q.paused || !s.linked(p, q) || s.now-max(p.begun, q.begun) < 2*failureTimeout {
		return false
	}
	both := uint(1<<n.id | 1<<o.id)
	for i := len(s.disturbed) - 1; i >= 0; i-- {
		d := &s.disturbed[i]
		if d.to > s.now-2*failureTimeout && (d.cut && d.nodes == both || !d.cut && d.nodes&both != 0) {
			return false
		}
	}
	return s.cuts[n.id*s.plan.nodes+o.id] == 0 && s.cuts[o.id*s.plan.nodes+n.id] == 0
}

// checkLoss fails if a new active node lacks answered changes though no more than one
// node has failed.
func (s *Sim) checkLoss(p *process, now *term) {
	for i := len(s.terms) - 2; i >= 0; i-- {
		r := s.terms[i]
		if now.base.Compare(replication.Position{Term: r.epoch, Pos: r.start}) > 0 && s.termAt(now.base) != r || s.takenOver(r, now) {
			continue
		}
		for j := len(r.answered) - 1; j >= 0; j-- {
			a := &r.answered[j]
			if s.termAt(now.base) == r && a.pos <= now.base.Pos {
				break
			}
			which, cut, _ := s.single(a.at)
			// Another standby in sync must have been reachable.
			if which == 0 || cut {
				break
			}
			for ; which != 0; which &= which - 1 {
				if failed := uint(1) << bits.TrailingZeros(which); a.members&^failed != 0 {
					s.fail("n%d begins at %v: %s, at %v/%d, was answered at %v with %b in sync, and is lost",
						p.n.id, now.base, a.what, r.epoch, a.pos, a.at, a.members)
				}
			}
		}
	}
}

// noteStranded counts some standbys as failed when another node becomes active: their disk keeps them from
// taking the role, and their link is too slow to fetch their table in time (priority-failover.md).
func (s *Sim) noteStranded(p *process) {
	for _, n := range s.alive() {
		if n.proc.member.Status().CannotPersist && s.slow[s.way(n.id, p.n.id)] > s.now-failureTimeout {
			s.shake(n.id)
		}
	}
}

// takenOver reports whether the table of r, or of a term that went on from it, was
// merged by another active node. The changes of r then have other positions in the
// term now. Losses before the merge were checked when that term began.
func (s *Sim) takenOver(r, now *term) bool {
	if r.merged {
		return true
	}
	for a := now; a != nil; a = s.termAt(a.base) {
		if a == r {
			return false
		}
	}
	for _, x := range s.terms {
		if x.merged {
			for a := x; a != nil; a = s.termAt(a.base) {
				if a == r {
					return true
				}
			}
		}
	}
	return false
}

// termAt is the term of a log position.
func (s *Sim) termAt(at replication.Position) (found *term) {
	for _, r := range s.byEpoch[at.Term] {
		if r.start <= at.Pos {
			found = r
		}
	}
	return found
}

// termOf is the number of the term in which a process is active.
func (s *Sim) termOf(p *process) uint64 {
	if p.log == nil {
		return 0
	}
	return p.term.number
}

// checkReleased is called when an answer goes out.
func (s *Sim) checkReleased(p *process, h *heldAnswer) {
	s.noteEnd(h)
	if s.plan.sync {
		s.checkStored(p, h)
		s.noteDebt(p, &h.a)
	}
	s.checkRecord(p, h.r, &h.a)
	if s.plan.quorum && h.a.ofTable() && h.a.term > 0 {
		s.checkAgreed(p, h.r, &h.a)
	}
	if p.log == nil {
		if h.a.term > 0 {
			return // made before the node stepped down
		}
		switch h.a.kind {
		case protocol.OpRelease, protocol.OpKeep, protocol.OpCancel, protocol.OpFinish, protocol.OpWho:
			s.fail("n%d answers #%d, and is not active", p.n.id, h.r.id)
		case protocol.OpAcquire:
			// A grant of its term whose answer had to wait for earlier ones.
			if p.diverged && p.durability.IsSync() {
				s.fail("n%d tells of a grant, #%d, of a table that it has given up", p.n.id, h.r.id)
			}
			s.count("grants answered after the term")
		}
		return
	}
	hasLease := h.a.kind == protocol.OpAcquire || h.a.kind == protocol.OpKeep || h.a.kind == protocol.OpFinish
	if hasLease && !isSleeper(h.r.key) {
		s.longest = max(s.longest, h.a.lease)
	}
	if !s.plan.sync || h.a.kind == protocol.OpError || h.a.kind == protocol.OpMoved {
		return
	}
	members := uint(0)
	for _, id := range p.member.Status().InSync {
		members |= 1 << id
	}
	if members == 0 {
		return
	}
	s.noteConfirmed(p, &h.a, members)
	r := p.term
	s.checkApplied(p, r, h, members)
	if n := len(r.answered); n > 0 && r.answered[n-1].pos == h.pos {
		r.answered[n-1] = answeredAt{h.pos, s.now, members, r.answered[n-1].what}
		return
	}
	r.answered = append(r.answered, answeredAt{h.pos, s.now, members, string(h.r.op) + " " + h.r.key})
}

// checkApplied fails if a standby in sync lacks the change that an answer tells of.
func (s *Sim) checkApplied(p *process, r *term, h *heldAnswer, members uint) {
	for ; members != 0; members &= members - 1 {
		q := s.nodes[bits.TrailingZeros(members)].proc
		if q == nil || q.begun >= r.began || q.active() || q.diverged {
			continue
		}
		at := q.position()
		if at.Term != r.epoch && !s.steady(p.n, q.n) {
			continue // it had applied the change, and follows another node by now
		}
		if at.Compare(replication.Position{Term: r.epoch, Pos: h.pos}) < 0 {
			s.fail("n%d answers #%d, made at %d, and n%d, which is in sync, is at %v", p.n.id, h.r.id, h.pos, q.n.id, at)
		}
	}
}

// checkChanges checks the changes of the table of an active node.
func (s *Sim) checkChanges(p *process, sh *shard, changes []locktable.Change) {
	if p.log == nil {
		return
	}
	r := p.term
	for i := range changes {
		c := &changes[i]
		if !sh.admit.Table.Standby() {
			s.checkAdmitted(p, c)
			s.noteEnder(p, c)
			s.noteFate(p, c)
		}
		if c.Record && !sh.admit.Table.Standby() {
			continue // a finish, which makes no grant
		}
		p.view.change(p, c)
		switch c.Kind {
		case locktable.GrantMade:
			if !p.isFresh(c.Token) {
				// It was merged from another active node. Holders with a lower token
				// have lost the key, even if they do not know that yet.
				s.adopted[string(c.Key)] = s.now
				for _, h := range s.holds[string(c.Key)] {
					h.over = h.over || h.token < c.Token
				}
				break
			}
			s.count("grants made")
			s.values.of[c.Token] = c.Value
			s.checkGrant(p, r, string(c.Key), c.Token, c.Share, string(c.Nonce.Bytes()))
		case locktable.RequestFinished:
			r.spent[string(c.Nonce.Bytes())] = s.now
		}
	}
}

func (s *Sim) checkGrant(p *process, r *term, key string, token uint64, share uint16, nonce string) {
	if at, ok := r.spent[nonce]; ok && nonce != "" && s.now-at < rememberFinished {
		s.fail("n%d grants %s to the nonce %s, spent at %v", p.n.id, key, nonce, at)
	}
	if s.plan.quorum {
		return // the grant counts when it is committed: see checkHolders
	}
	holds := s.holds[key]
	left := holds[:0]
	known, kept := newTogether(share), newTogether(share)
	for _, h := range holds {
		if h.over || h.until <= s.now || s.broken[h.token] {
			continue
		}
		left = append(left, h)
		if h.token == token {
			continue
		}
		if s.overlap(r, h) && !known.add(h) {
			s.fail("n%d grants %s as %d in term %d, and c%d holds it as %d until %v, granted or kept in term %d; %d hold it together, and %d may",
				p.n.id, h.key, token, r.number, h.c.id, h.token, h.until, h.term, known.n, known.most)
		}
		if s.mustKeep(h) && !kept.add(h) {
			s.fail("n%d grants %s as %d, and c%d has held it as %d since %v and renewed it until %v; %d hold it together, and %d may",
				p.n.id, h.key, token, h.c.id, h.token, h.granted, h.until, kept.n, kept.most)
		}
	}
	s.holds[key] = left
	s.promises.greatest[key] = max(s.promises.greatest[key], token)
}

// together counts the holders of a key, and how many each of them allows.
type together struct{ n, most int }

func newTogether(share uint16) together { return together{1, max(1, int(share))} }

// add adds a holder, and reports whether the holders are no more than each of them allows.
func (t *together) add(h *hold) bool {
	t.n, t.most = t.n+1, min(t.most, max(1, int(h.share)))
	return t.n <= t.most
}

// overlap is called with a grant that is made while another client may believe that it
// holds the key. It reports whether the node must know that client's grant.
func (s *Sim) overlap(r *term, h *hold) bool {
	s.count("overlapping holders")
	since := h.since
	which, cut, calm := s.single(since)
	bad := h.term == r.number || calm
	if !bad && s.plan.sync {
		debt := &s.fates.byToken[h.token].debt
		owed := debt.cause == "" && debt.until > s.now
		bad = owed || (which != 0 && !cut && s.answeredSafely(h, which))
	}
	return bad
}

// answeredSafely reports whether a standby that has not failed was in sync during the
// whole hold.
func (s *Sim) answeredSafely(h *hold, which uint) bool {
	if h.term == 0 {
		return false
	}
	r := s.terms[h.term-1]
	seen := false
	for i := range r.answered {
		if a := &r.answered[i]; a.at >= h.since {
			seen = true
			for w := which; w != 0; w &= w - 1 {
				if a.members&^(uint(1)<<bits.TrailingZeros(w)) == 0 {
					return false
				}
			}
		}
	}
	return seen
}

// holdBegins is called when a client is told that it has a lock.
func (s *Sim) holdBegins(h *hold) {
	if at, ok := s.adopted[h.key]; ok && at >= h.since {
		h.over = true // it may have lost the key while the answer was on its way
	}
	s.holds[h.key] = append(s.holds[h.key], h)
	if s.plan.quorum {
		s.checkHolders(h)
	}
}

// write uses the lock: the resource refuses a token that is lower than one it has
// seen. It remembers only those of locks, as other shares have others beside them.
func (s *Sim) write(k *call) {
	if k.token < s.resources[k.key] {
		s.count("stale writes refused")
		return
	}
	if k.share == 0 {
		s.resources[k.key] = k.token
	}
	s.count("writes")
}

// digestOf is a hash of the whole table of a node, whichever shards its keys are in.
func (s *Sim) digestOf(p *process) (sum uint64) {
	for line := range bytes.Lines(p.digest()) {
		sum += locktable.HashKey(line)
	}
	return sum
}

func (p *process) digest() []byte {
	s := p.s
	s.digest = s.digest[:0]
	for _, sh := range p.shards {
		s.digest = sh.admit.Table.Digest(s.digest)
	}
	return s.digest
}

// checkTable notes the digest of the table of an active node at its position.
func (s *Sim) checkTable(p *process) {
	if pos := p.log.Pos(); pos%2 == 0 {
		p.term.digests[pos] = s.digestOf(p)
		if s.log.on {
			s.logf("n%d: table at %v: %q", p.n.id, p.log.Position(), p.digest())
		}
	}
}

// checkCopy compares the table of a standby with that of the active node, after a
// frame.
func (s *Sim) checkCopy(p *process, before replication.Position, fork bool) {
	if p.dead || p.active() {
		return
	}
	at := p.position()
	if fork && at != before {
		p.diverged = false // a stream has replaced it
	}
	if r := s.termAt(at); r != nil && !p.diverged {
		s.compare(p, r, at.Pos, "")
	}
}

func (s *Sim) compare(p *process, r *term, pos uint64, when string) {
	want, ok := r.digests[pos]
	if !ok {
		return
	}
	s.count("tables compared")
	if s.digestOf(p) != want {
		text := bytes.Clone(p.digest())
		theirs := []byte("its active is gone")
		if q := r.by; !q.dead {
			theirs = bytes.Clone(q.digest())
		}
		s.fail("the table of n%d at %v/%d is not that of its active %s:\n%s\nthe active's now:\n%s", p.n.id, r.epoch, pos, when, text, theirs)
	}
}

// checkMode is called before a mode takes effect.
func (s *Sim) checkMode(p *process) {
	if p.member == nil {
		return
	}
	switch p.mode {
	case contract.Serve, contract.Freeze:
		if !p.active() {
			s.fail("n%d has mode %v and is not active", p.n.id, p.mode)
		}
		if s.plan.sync && p.marks.Committed.Load() == 1<<64-1 && len(p.member.Status().InSync) > 0 {
			s.fail("n%d has mode %v, and its answers don't wait for the standbys in sync", p.n.id, p.mode)
		}
	case contract.Redirect:
		if p.redirect == address(p.n.id) {
			s.fail("n%d redirects to itself", p.n.id)
		}
	}
}

// checkEnd is called with a process that is about to end.
func (s *Sim) checkEnd(p *process) {
	if p.active() {
		s.noteEndOfSplit(p)
	}
	for i := range s.together {
		s.together[p.n.id][i], s.together[i][p.n.id] = 0, 0
	}
}

const monitorEvery = 100 * time.Millisecond

// monitor checks the cluster as a whole from time to time.
func (s *Sim) monitor() {
	s.after(monitorEvery, s.monitor)
	s.monitoring = true
	s.checkService()
	s.checkSickness()
	if s.plan.quorum {
		s.checkSpace()
		s.sampleAdvice()
		return
	}
	s.checkStandstill()
	for i, n := range s.nodes {
		n.checkShortage()
		for _, o := range s.nodes[i+1:] {
			s.checkPair(n, o)
		}
	}
	if s.sides() != 1 {
		s.promises.alone = s.now
	} else if a := s.active(); a != nil && s.now-s.promises.alone > 3*monitorEvery {
		s.checkPromises(a.proc)
	}
	if len(s.disturbed) > 4000 {
		s.disturbed = slices.DeleteFunc(s.disturbed, func(d disturbance) bool { return d.to < s.now-time.Minute })
	}
}

// statusOf returns the status of a process. The monitors ask often, and change nothing.
func (s *Sim) statusOf(p *process) *contract.Status {
	isCurrent := s.monitoring && p.statusAt == s.events
	if !isCurrent {
		p.status, p.statusAt = p.member.Status(), s.events
	}
	return &p.status
}

// checkPair fails if two nodes stay active though they can reach each other.
func (s *Sim) checkPair(n, o *node) {
	p, q := n.proc, o.proc
	since := &s.together[n.id][o.id]
	if p == nil || q == nil || p.paused || q.paused || !p.active() || !q.active() {
		*since = 0
		return
	}
	if p.incompatible != q.incompatible || s.cannotMeet(p, q) {
		*since = 0 // they can't have a link
		return
	}
	if *since == 0 {
		*since = s.now
		s.count("two actives")
	}
	from := *since
	for _, d := range s.disturbed {
		if d.nodes&(1<<n.id|1<<o.id) != 0 {
			from = max(from, d.to)
		}
	}
	i, j := n.id*s.plan.nodes+o.id, o.id*s.plan.nodes+n.id
	if s.cuts[i] > 0 || s.cuts[j] > 0 || s.plan.slowWrites > 0.1 || s.plan.failedWrites > 0.1 {
		return
	}
	if s.now-from > 3*failureTimeout+500*time.Millisecond+min(p.mergeBackoff(), 2*failureTimeout) {
		s.fail("n%d and n%d reach each other, and both have been active since %v", n.id, o.id, *since)
	}
}

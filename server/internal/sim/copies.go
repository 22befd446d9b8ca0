package sim

import (
	"maps"
	"math"
	"slices"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/locktable"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// The checks of this file follow each grant through all tables, in every run without a quorum. A grant may vanish with a
// process. A living process may drop it only for a cause that guarantees.md names, and that applies to this very grant.

// fate is what has happened to a grant on all nodes.
type fate struct {
	key, nonce string
	token      uint64
	request    requestID

	ended    bool // by a client or an operator, or undone before a client was told
	expired  bool // at some node
	rivalled bool // a node that did not have it, or did not know of another holder, has granted the key with a greater token
	crowded  bool // the key was granted in the place of another holder, whose lease had ended only on one side
	unmerged bool // a standby has lost it to a node that doesn't list that standby (priority-failover.md 7)

	promised  promise
	lateness  lateness
	confirmed confirmed
	debt      debt
}

// promise is the latest grant or renewal of a lease. It replaces the earlier ones of all nodes, because a renewal may
// shorten the lease. A node that has missed it has the longer lease (edge-cases.md, "How late a lease can end").
type promise struct {
	by  *process
	end Time
}

// requestID is what a lock table keeps of the key and the nonce of an ended request.
type requestID [16]byte

// requestIDOf returns the id of the request of a change. Only the subject of a waiter is made of the key and the nonce.
func requestIDOf(c *locktable.Change) requestID {
	waiter := locktable.Change{Kind: locktable.WaiterQueued, Key: c.Key, Nonce: c.Nonce}
	return waiter.Subject()
}

// fates has all grants of a run.
type fates struct {
	byToken map[uint64]*fate
	byKey   map[string][]*fate
	ended   map[requestID]bool // a client has ended the request
}

// copies is the grants in the table of a process, as the checks have last seen them.
type copies struct {
	at    replication.Position
	held  map[uint64]copyOf
	freed map[uint64]bool // a client has ended these at this process
	delay Time            // of the slowest data that has arrived since

	restored bool // they are those from the files of the node
	unlisted bool // data has arrived since from a node that doesn't list this one, and so has not merged its table
}

type copyOf struct {
	until  Time
	record bool
}

func newFates() fates {
	return fates{byToken: map[uint64]*fate{}, byKey: map[string][]*fate{}, ended: map[requestID]bool{}}
}

// noteFate is called with each change that an active node makes, except those of a merge.
func (s *Sim) noteFate(p *process, c *locktable.Change) {
	if s.plan.quorum {
		return
	}
	if c.Kind == locktable.GrantMade && !c.Record {
		s.beginFate(p, c)
	}
	f := s.fates.byToken[c.Token]
	switch c.Kind {
	case locktable.GrantMade, locktable.GrantKept:
		f.promised = promise{p, s.now + c.Lease}
		f.confirmed.until = min(f.confirmed.until, s.now+c.Lease)
		f.debt.until = min(f.debt.until, s.now+c.Lease)
		f.lateness.promise(s.now+c.Lease, s.allowance)
	case locktable.GrantUndone:
		f.ended = true
	case locktable.GrantEnded:
		if c.Expired {
			f.expired = true
		} else {
			f.ended = true
			p.copies.freed[f.token] = true
			s.fates.ended[f.request] = f.nonce != ""
		}
	case locktable.RequestFinished:
		if !c.Expired {
			s.fates.ended[requestIDOf(c)] = true
		}
	case locktable.FinishedEarlier:
		if !c.Expired { // a client has cancelled a request after the end of its wait or its lease
			s.fates.ended[c.Pair] = true
		}
	}
}

func (s *Sim) beginFate(p *process, c *locktable.Change) {
	f := &fate{key: string(c.Key), nonce: string(c.Nonce.Bytes()), token: c.Token, request: requestIDOf(c)}
	others := s.fates.byKey[f.key]
	// A grant that this table lacks may live on elsewhere. If its lease has ended here, the new grant replaces only that one.
	// Otherwise two nodes have granted the key without knowing of each other, and any holder may lose it.
	missing := slices.DeleteFunc(slices.Clone(others), func(o *fate) bool { return o.ended || p.has(o) || !s.mayLiveOn(o, p) })
	split := slices.ContainsFunc(missing, func(o *fate) bool { return !o.expired })
	for _, o := range others {
		if o.token > f.token {
			f.rivalled = true
			continue
		}
		o.rivalled = o.rivalled || split || slices.Contains(missing, o)
		o.crowded = o.crowded || len(missing) > 0
	}
	s.fates.byToken[f.token] = f
	s.fates.byKey[f.key] = append(s.fates.byKey[f.key], f)
}

// mayLiveOn reports whether a grant that p lacks may be on the other side of a split. A standby of p that has not yet
// applied the end of a lease is no such side.
func (s *Sim) mayLiveOn(f *fate, p *process) bool {
	if !f.expired {
		return true
	}
	return slices.ContainsFunc(s.alive(), func(n *node) bool {
		q := n.proc
		follows := !q.active() && !q.diverged && q.position().Term == p.term.epoch
		return q.has(f) && (!follows || !s.reaches(p, q))
	})
}

func (p *process) has(f *fate) bool {
	holders := p.shardOf(f.key).admit.Table.Holders([]byte(f.key), math.MaxInt)
	return slices.ContainsFunc(holders, func(h locktable.Holder) bool { return h.Token == f.token })
}

// grants returns what the table has now.
func (p *process) grants() map[uint64]copyOf {
	held := map[uint64]copyOf{}
	if p.n.foreign {
		return held
	}
	for _, sh := range p.shards {
		addGrants(held, sh.admit.Table, p.clock()-p.s.now)
	}
	return held
}

// addGrants adds the grants of a table, whose clock is ahead of the run.
func addGrants(held map[uint64]copyOf, table *locktable.Shard, ahead Time) {
	add := func(h *locktable.Holder) {
		held[h.Token] = copyOf{until: Time(h.Until) - ahead, record: h.Record}
	}
	var shared [][]byte
	table.List().Next(math.MaxInt, func(h *locktable.Holding) {
		add(&h.Holder)
		if h.Holders > 1 {
			shared = append(shared, slices.Clone(h.Key))
		}
	})
	for _, key := range shared {
		for _, h := range table.Holders(key, math.MaxInt) {
			add(&h)
		}
	}
}

// checkCopies compares the table of a process with what it had before.
func (s *Sim) checkCopies(p *process) {
	c := &p.copies
	if p.position() == c.at && c.restored == p.isRestored() {
		return
	}
	held := p.grants()
	for _, token := range slices.Sorted(maps.Keys(c.held)) {
		now, stays := held[token]
		if !stays || (c.held[token].record && !now.record) {
			s.checkDrop(p, s.fates.byToken[token], c.held[token])
		}
	}
	for _, token := range slices.Sorted(maps.Keys(held)) {
		f := s.fates.byToken[token]
		if c.freed[token] && p.mode == contract.Serve {
			s.fail("n%d has %s as %d again, although a client has ended the grant there", p.n.id, f.key, token)
		}
		if held[token].until != c.held[token].until && c.delay > heartbeat {
			f.lateness.delay += c.delay // a node passes its lateness on
		}
		s.checkLateness(p, f, held[token].until)
	}
	c.at, c.held, c.restored = p.position(), held, false
	if !s.statusOf(p).Syncing {
		c.delay, c.unlisted = 0, false
	}
}

// checkDrop fails unless a living process had a reason to drop its copy of a grant.
func (s *Sim) checkDrop(p *process, f *fate, dropped copyOf) {
	cause := s.causeOfEnd(f, dropped)
	if cause == "" && p.copies.restored && !s.onlyCopy(p, f) {
		cause = "a snapshot replaced a restored table"
	}
	if cause == "" && p.copies.unlisted {
		f.unmerged = true
		cause = s.causeOfEnd(f, dropped)
	}
	if cause == "" {
		s.fail("n%d drops %s as %d, whose lease lasts until %v. No client has ended it, and no other node has granted the key",
			p.n.id, f.key, f.token, dropped.until)
	}
	s.count("copies dropped: " + cause)
}

// onlyCopy reports whether the restored table of the process has a confirmed grant that the cluster lacks. Only then must
// that table be merged (sync-mode.md 5).
func (s *Sim) onlyCopy(p *process, f *fate) bool {
	d := &f.debt
	if d.cause != "" && s.termAt(p.restored.at).outranksLater {
		return false
	}
	return d.until > s.now && f.honours(p.copies.held) && !f.honours(p.grants()) && d.cause != splitBrain && d.cause != withoutTable
}

// causeOfEnd returns why a copy of the grant may be dropped now, or an empty text.
func (s *Sim) causeOfEnd(f *fate, c copyOf) string {
	switch {
	case f.ended || s.fates.ended[f.request]:
		return "a client ended it"
	case c.until <= s.now || f.promised.end <= s.now || (f.expired && !s.stillPromised(f)):
		return "its lease ended"
	case f.rivalled || (f.crowded && f.expired):
		return "the other side granted the key"
	case f.unmerged:
		return "a standby had it that the active node does not list"
	}
	return ""
}

// noteLapsed is called when the process offers its table. The offer leaves out a lease that has just ended, although the
// table stands still and records no expiry.
func (s *Sim) noteLapsed(p *process) {
	for token, c := range p.grants() {
		if c.until <= s.now {
			s.fates.byToken[token].expired = true
		}
	}
}

// stillPromised reports whether a living process has granted or renewed the lease beyond now, and lacks the grant.
// While it has the grant, the lease may end on the other side of a split.
func (s *Sim) stillPromised(f *fate) bool {
	p := f.promised.by
	return !p.dead && f.promised.end > s.now && !p.has(f)
}

// monitorCopies looks at all tables from time to time, also in a test that follows a script.
func (s *Sim) monitorCopies() {
	s.after(monitorEvery, s.monitorCopies)
	s.monitoring = true
	s.allowOutage()
	for _, n := range s.alive() {
		s.checkCopies(n.proc)
	}
	if s.plan.sync {
		s.monitorSync()
	}
}

package sim

import (
	"encoding/binary"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/server/internal/core/contract"
)

// agreed is the state of the checks of quorum mode. They are about the answers that leave a node: a
// majority has confirmed each, so it was true when it was made, whatever has failed.
type agreed struct {
	term  uint64          // the latest in which an answer has left
	votes map[uint64]vote // by identity: the last one that the member has sent
	ended map[string]Time // by nonce or token: when it was cancelled or released

	furthest  contract.Engine // of the node that has applied the most, so it has the latest members
	unwellAt  Time            // see checkSpace
	leakUntil Time            // no other leak begins before
}

type vote struct{ term, to uint64 }

// checkAgreed is called when an answer about the table leaves.
func (s *Sim) checkAgreed(p *process, r *request, a *answer) {
	if a.term < r.term {
		s.fail("n%d answers %c with %c from an outdated table: a later leader had answered before #%d was sent", p.n.id, r.op, a.kind, r.id)
	}
	s.agreed.term = max(s.agreed.term, a.term)
	switch a.kind {
	case protocol.OpRelease:
		s.agreed.ended[tokenName(r.token)] = a.made
	case protocol.OpCancel:
		if _, again := s.agreed.ended[r.nonce]; !again && !r.late {
			s.agreed.ended[r.nonce] = a.made
		}
	case protocol.OpAcquire, protocol.OpKeep, protocol.OpFinish, protocol.OpWho:
		if a.ends == a.made {
			break // the grant has ended while its answer waited for its turn (SPEC.md 3.3)
		}
		if at, ok := s.agreed.ended[tokenName(a.token)]; ok && at < a.made {
			s.fail("n%d answers #%d with %d, which was released at %v", p.n.id, r.id, a.token, at)
		}
		if at, ok := s.agreed.ended[r.nonce]; ok && at < a.made && a.made-at < rememberFinished {
			s.fail("n%d grants %s to the nonce %s, which was cancelled at %v", p.n.id, r.key, r.nonce, at)
		}
	}
}

// holdsAt reports whether the holder has had the lock at that time for sure.
func (s *Sim) holdsAt(h *hold, at Time) bool {
	return h.from <= at && at < h.ends && (h.released == 0 || at < h.released) && !s.broken[h.token]
}

// tokenFalls reports whether the second grant is later than the first, and has a lower token.
func tokenFalls(first, second *hold) bool {
	return first.from < second.from && first.token > second.token
}

// checkHolders is called when a client learns of its grant. It may learn of it after others of later ones.
func (s *Sim) checkHolders(h *hold) {
	holds := s.holds[h.key]
	for _, o := range holds {
		if h.ends == h.from || o.ends == o.from {
			continue // it had ended when it was answered
		}
		if o.share == 0 || h.share == 0 {
			if tokenFalls(o, h) || tokenFalls(h, o) {
				s.fail("the token of %s falls: it is %d at %v, and %d at %v", h.key, o.token, o.from, h.token, h.from)
			}
		}
		if o.from < h.from {
			continue
		}
		with := newTogether(o.share)
		for _, x := range holds {
			if x != o && s.holdsAt(x, o.from) && !with.add(x) {
				s.fail("%s has too many holders at %v: c%d with %d, and c%d with %d until %v; %d hold it together, and %d may",
					h.key, o.from, o.c.id, o.token, x.c.id, x.token, x.ends, with.n, with.most)
			}
		}
		if with.n > 1 {
			s.count("shares checked in quorum mode")
		}
	}
}

// checkLease is called when a holder is told not-held.
func (s *Sim) checkLease(h *hold, a *answer) {
	if s.plan.quorum && h.from < a.made && a.made < h.ends && !s.broken[h.token] {
		s.fail("c%d has lost %s with %d, %v before the end of its lease", h.c.id, h.key, h.token, h.ends-a.made)
	}
}

// engineMessage returns the first message of the consensus engine in a payload, nil if it has none.
func engineMessage(payload []byte) *pb.Message {
	const kind = 0x21 // then each message after its length
	if payload[0] != kind {
		return nil
	}
	size, n := binary.Uvarint(payload[1:])
	msg := new(pb.Message)
	if err := proto.Unmarshal(payload[1+n:][:size], msg); err != nil {
		panic(err)
	}
	return msg
}

// noteVote notes a vote that leaves the node, which may lose power right afterwards.
func (p *process) noteVote(payload []byte) {
	s, e := p.s, p.quorum.Engine()
	if e.Leader == e.ID {
		s.agreed.votes[e.ID] = vote{e.Term, e.ID}
	}
	if e.Leader != 0 {
		return
	}
	if msg := engineMessage(payload); msg.GetType() == pb.MsgVoteResp && !msg.GetReject() {
		s.agreed.votes[e.ID] = vote{msg.GetTerm(), msg.GetTo()}
		s.after(s.between(0, 2*time.Millisecond), func() { s.mishap(p, 0.06, "crashes after a vote") })
	}
}

// checkVote fails if a node that starts could vote twice in a term.
func (s *Sim) checkVote(p *process) {
	e := p.quorum.Engine()
	v := s.agreed.votes[e.ID]
	otherVote := e.Term == v.term && e.Vote != v.to
	if e.Term < v.term || otherVote {
		s.fail("n%d has forgotten its vote in term %d", p.n.id, v.term)
	}
}

// checkDamaged is called when a node distrusts its log. With a broken rule the run goes on to the harm.
func (s *Sim) checkDamaged(n *node, does string) {
	if !n.disk.damaged && s.opt.Mutant == "" {
		s.fail("n%d %s a log that has lost nothing", n.id, does)
	}
}

// noteMembers is called when a node sends something.
func (p *process) noteMembers() {
	if e := p.quorum.Engine(); e.Applied > p.s.agreed.furthest.Applied {
		p.s.agreed.furthest = e
	}
}

// checkRemoved is called when a node is about to discard its log because it takes itself for removed.
func (s *Sim) checkRemoved(p *process) {
	if slices.Contains(s.agreed.furthest.Voters, p.quorum.Engine().ID) && s.opt.Mutant == "" {
		s.fail("n%d discards the log of a member", p.n.id)
	}
}

// sampleAdvice is called by the monitor. A status is costly, so it is checked less often while all nodes know all members.
func (s *Sim) sampleAdvice() {
	if s.now%time.Second == 0 || !s.whole() {
		s.checkAdvice()
	}
}

// checkAdvice fails if a status advises to discard the log of a member, or to stop a member.
func (s *Sim) checkAdvice() {
	if s.opt.Mutant != "" {
		return
	}
	alive := s.alive()
	for _, n := range alive {
		n.proc.noteMembers()
	}
	for _, n := range alive {
		if n.proc.paused {
			continue // nobody can read its status
		}
		status := n.proc.member.Status()
		for _, text := range append(status.Problems, status.Reason) {
			s.checkAdviceAbout(n, n.proc.quorum.Engine().ID, text)
		}
		for _, peer := range status.Peers {
			i := slices.IndexFunc(alive, func(other *node) bool { return other.id == int(peer.ID) })
			if i >= 0 {
				s.checkAdviceAbout(n, alive[i].proc.quorum.Engine().ID, peer.Problem)
			}
		}
	}
}

func (s *Sim) checkAdviceAbout(adviser *node, identity uint64, text string) {
	harms := strings.Contains(text, "--discard-log") || strings.Contains(text, "stop it")
	if !harms {
		return
	}
	latest := s.agreed.furthest
	members := slices.Concat(latest.Voters, latest.Learners)
	if slices.Contains(members, identity) {
		s.fail("n%d says of the member n%d: %s", adviser.id, identity&contract.MaxID, text)
	}
}

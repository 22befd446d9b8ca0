package judge

import (
	"fmt"
	"slices"
	"time"
)

// Rule names what a finding shows.
type Rule string

// The rules that Judge applies to the record.
const (
	TooManyHolders  Rule = "a key has too many holders"
	LivingLoses     Rule = "a living holder with free_after_exit loses its lock"
	SoftBreakFrees  Rule = "a soft break leaves two holders"
	TokenTwice      Rule = "a token is given twice"
	TokenFalls      Rule = "a later grant has a lower token"
	KeepRefused     Rule = "a renewal is refused within the lease"
	ReleaseRefused  Rule = "the only release is refused within the lease"
	LateGrant       Rule = "a grant is answered long after the key has passed on"
	NotLinearizable Rule = "the calls are not those of one lock"
	WrongLook       Rule = "a caller is told of the wrong holder"
	WrongValue      Rule = "a grant is shown with another key or value"
	OnceTwice       Rule = "a job of once runs twice in its period"
	OnceNever       Rule = "a job of once is skipped, and nobody has run it"
	ResumedTwice    Rule = "two callers hold a resumed lock at the same time"
	EarlyEnding     Rule = "a grant is recorded as ended while it is held"
	WrongEnding     Rule = "a grant is recorded with the wrong ending"
	TwoEndings      Rule = "a grant is recorded with two endings"
	NoEnding        Rule = "the audit logs lack a release"
	NoHeldLine      Rule = "the audit logs lack a lock that was held at a stop"
	WrongOwner      Rule = "a grant is shown with the wrong client or account"
	LongStandstill  Rule = "clients stand still for long beside a healthy majority"
	ManyStandstills Rule = "clients stand still again and again"
	ManyTakeovers   Rule = "a node with a bad link takes over again and again"
	LateLease       Rule = "a lease ends much too late"
)

// The rules that observers apply, and give to Report.
const (
	OddAnswer       Rule = "a call gets an answer that it must not get"
	OwnLockInTheWay Rule = "a client's try is refused by the lock that it has just released"
	NewKeySpent     Rule = "an acquire of a key that nobody has used is refused as spent"
	NewKeyRefused   Rule = "an acquire of a key that nobody has used is refused"
	BrokenRenewed   Rule = "a lock is renewed after a soft break"
	NotInHistory    Rule = "the history lacks a release"
	MinorityServes  Rule = "a node serves without a majority"
	ServesUnsure    Rule = "a node serves that may lack confirmed changes"
	ReadyAlone      Rule = "a node is ready that has not reached any peer"
	ReadyButFails   Rule = "a node's HTTP port is ready, and fails a request"
	SlowRefusal     Rule = "a node that is not ready is slow to refuse a request"
	PortsOccupied   Rule = "ended connections occupy a standby's ports"
	NoSpace         Rule = "a lock is refused for lack of space"
	WrongRoom       Rule = "a leak is stopped long before or after a majority's disks are full"
	NotReported     Rule = "no node's problems name a node that fails again and again"
	NoProgress      Rule = "the cluster or a caller does not recover"
	NodeFailed      Rule = "a node ends, crashes or floods its log"
)

// Finding is a broken promise.
type Finding struct {
	Rule     Rule
	Caller   string    // if it concerns one
	From, To time.Time // of the calls that show it
	Text     string
	Cause    Cause // why it is allowed; empty if it is not
}

func (f Finding) span() Span { return Span{f.From, f.To} }

func (f Finding) String() string { return fmt.Sprintf("%s: %s", f.Rule, f.Text) }

// Verdict is the result of Judge.
type Verdict struct {
	Findings []Finding
	// Allowed would be findings, but each has a cause that allows it.
	Allowed []Finding
}

// checker has what the rules share.
type checker struct {
	*Record
	Verdict
	byToken map[uint64]*Grant
	byKey   map[string][]*Grant // in the order of their answers
}

// Judge applies all rules. The callers must have ended.
func (r *Record) Judge() Verdict {
	c := &checker{Record: r, byToken: map[uint64]*Grant{}, byKey: map[string][]*Grant{}}
	r.closeTerms()
	r.findSplits()
	slices.SortStableFunc(r.grants, func(a, b *Grant) int { return a.Got.Compare(b.Got) })
	for _, g := range r.grants {
		c.byKey[g.Key] = append(c.byKey[g.Key], g)
		if g.Token != 0 {
			c.byToken[g.Token] = g
		}
	}
	c.checkGrants()
	c.checkLooks()
	c.checkOnces()
	c.checkResumes()
	c.checkLines()
	c.checkOwners()
	c.checkLiveness()
	for _, f := range r.reported {
		c.findUnless(f, c.causeOfReported(f))
	}
	slices.SortStableFunc(c.Findings, func(a, b Finding) int { return a.To.Compare(b.To) })
	return c.Verdict
}

func (c *checker) causeOfReported(f Finding) Cause {
	switch f.Rule {
	case OwnLockInTheWay, NewKeySpent, NewKeyRefused, BrokenRenewed:
		// The caller has made the change and got the answer within the time of the finding.
		return c.causeOfLoss(change{Span: f.span(), isRelease: f.Rule == OwnLockInTheWay}, f.span())
	case NoSpace:
		return c.causeOfNoSpace(f.span())
	}
	return c.causeAmong(c.excusesOfReported(f.Rule), f.span())
}

// causeOfNoSpace allows a refusal only if no majority had room. On a stalled machine, a node with room may seem to be away.
func (c *checker) causeOfNoSpace(s Span) Cause {
	for _, w := range c.windowsOf(FullDisk) {
		leavesMajority := c.Nodes-len(w.Nodes) > c.Nodes/2
		switch {
		case !w.span().overlaps(s):
		case !leavesMajority:
			return "no majority had disk space"
		case c.happened(Stall, s.From, s.To):
			return eventCauses[Stall]
		}
	}
	return ""
}

func (c *checker) excusesOfReported(rule Rule) Event {
	switch rule {
	case NotInHistory:
		return c.withoutQuorum(Split) | RoleChange | Stall
	case MinorityServes, ReadyAlone:
		return Stall
	case ReadyButFails:
		return Stall | RoleChange
	case SlowRefusal:
		return Stall | Overload | RoleChange
	case NotReported:
		return Stall | Overload
	}
	return 0
}

// find adds a finding, unless one of the excuses happened in its time.
func (c *checker) find(f Finding, excuses Event) { c.findUnless(f, c.causeAmong(excuses, f.span())) }

// findUnless adds a finding, unless there is a cause that allows it.
func (c *checker) findUnless(f Finding, cause Cause) {
	if cause != "" {
		f.Cause = cause
		c.Allowed = append(c.Allowed, f)
		return
	}
	c.Findings = append(c.Findings, f)
}

// about makes a finding about a grant, which has shown by the given time.
func about(rule Rule, g *Grant, shown time.Time, format string, args ...any) Finding {
	return Finding{Rule: rule, Caller: g.Caller, From: g.Asked, To: shown, Text: fmt.Sprintf(format, args...)}
}

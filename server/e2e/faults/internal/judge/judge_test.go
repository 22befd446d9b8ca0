package judge

import (
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

var origin = time.Now()

// at is a time of a story, in seconds.
func at(seconds float64) time.Time { return origin.Add(time.Duration(seconds * float64(time.Second))) }

// story is a good record, which each case spoils in one way. Ann holds the key door from second 10
// to second 12, and Bob from 13 to 15.
type story struct {
	*Record
	ann, bob *Grant
}

func newStory(mode Mode) story {
	s := story{Record: &Record{Mode: mode, Nodes: 3, Clients: map[string]string{"ann": "ann@"}}}
	s.ann = s.grant("ann", 1, 10)
	s.bob = s.grant("bob", 2, 13)
	s.AddLine(ending(s.ann, "released", 12.1))
	s.AddLine(ending(s.bob, "released", 15.1))
	s.AddHistory([]Line{entry(s.bob, "released", 16), entry(s.ann, "released", 16)})
	s.AddHolder(Holder{Token: 1, Account: "ann", Client: "ann@host", Seen: at(11)})
	s.look(1, "ann", 11)
	s.look(0, "", 12.5)
	s.once(Ran, 10, 11)
	s.once(Skipped, 12, 13)
	s.resume(9, 40, 42)
	s.Calls = slices.Concat(calls(3, 20, 21), calls(4, 22, 23))
	return s
}

// grant adds a grant of door with a lease of 30 s, which is released after 2 s.
func (s story) grant(caller string, token uint64, got float64) *Grant {
	g := &Grant{
		Caller: caller, Key: "door", Token: token, Value: caller,
		Asked: at(got - 0.1), Got: at(got), LeaseEnd: at(got + 30), ReleaseSent: at(got + 2), Released: at(got + 2.1),
	}
	s.AddGrant(g)
	return g
}

func (s story) look(token uint64, value string, sent float64) {
	s.AddLook(Look{Key: "door", Token: token, Value: value, Sent: at(sent), Done: at(sent + 0.1)})
}

func (s story) once(result string, asked, done float64) {
	s.AddOnce(Once{Key: "job", Period: time.Minute, Lease: 20 * time.Second, Asked: at(asked), Done: at(done), Result: result})
}

func (s story) resume(token uint64, got, until float64) {
	s.AddResume(Resume{Key: "export", Token: token, Asked: at(got - 0.1), Got: at(got), Until: at(until)})
}

func (s story) event(event Event, from, to float64, nodes ...int) {
	s.AddWindow(Window{Event: event, From: at(from), To: at(to), Nodes: nodes})
}

func ending(g *Grant, ended string, seen float64) Line {
	return Line{
		Event: "grant", Key: g.Key, Token: g.Token, Value: g.Value, Account: g.Caller, Client: g.Caller + "@host",
		Ended: ended, Node: 1, Source: AuditLog, Seen: at(seen),
	}
}

func entry(g *Grant, ended string, seen float64) Line {
	l := ending(g, ended, seen)
	l.Source = History
	return l
}

func calls(token uint64, got, released float64) []rig.Op {
	return []rig.Op{
		{Kind: rig.Acquire, Key: "load", Token: token, Lease: time.Minute, Call: at(got - 0.1), Return: at(got)},
		{Kind: rig.Release, Key: "load", Token: token, Call: at(released), Return: at(released + 0.1)},
	}
}

// annHoldsOn lets Ann's release come after Bob's grant, and drops what would show that too.
func annHoldsOn(s story) {
	s.ann.ReleaseSent = at(14)
	s.ann.Released = time.Time{}
	s.lines = s.lines[1:]
	s.looks = nil
}

// endedAgain has node 2 end Ann's grant once more, at second 20.
func endedAgain(s story) {
	l := ending(s.ann, "released", 20)
	l.Node = 2
	s.AddLine(l)
}

// endsAsDone adds the line of a grant that has become a record.
func endsAsDone(key string) func(story) {
	return func(s story) { s.AddLine(ending(&Grant{Caller: "ann", Key: key, Token: 20}, "done", 42.1)) }
}

// with combines changes of a story.
func with(changes ...func(story)) func(story) {
	return func(s story) {
		for _, change := range changes {
			change(s)
		}
	}
}

// throughout adds an event that lasts for the whole story.
func throughout(event Event) func(story) { return func(s story) { s.event(event, 0, 100) } }

func fullDisks(nodes ...int) func(story) {
	return func(s story) { s.event(FullDisk, 0, 100, nodes...) }
}

func reports(rule Rule) func(story) {
	return func(s story) { s.Report(rule, "", origin, "node 1") }
}

func annLeavesRecord(s story) { s.ann.Record = true }

func refuseAnn(s story) {
	s.ann.Released = time.Time{}
	s.ann.Refused = at(12.1)
}

func lateGrant(s story) {
	s.ann.Uncounted = true
	s.ann.Got = at(16)
	s.ann.LeaseEnd = at(11)
	s.ann.ReleaseSent = at(16)
	s.ann.Released = time.Time{}
}

type storyCase struct {
	name   string
	mode   Mode
	change func(story)
	want   Rule // "": no finding
}

var cases = []storyCase{
	{"the good story", Quorum, with(), ""},

	{"two holders", Quorum, annHoldsOn, TooManyHolders},
	{"a living holder loses its lock", Quorum, with(annHoldsOn, throughout(^0), func(s story) { s.ann.Tied = true }), LivingLoses},
	{"a killed holder loses its lock", Quorum, func(s story) { s.ann.Tied = true }, ""},
	{"two holders after a soft break", Quorum, with(annHoldsOn, func(s story) { s.ann.SoftlyBroken = true }), SoftBreakFrees},
	{"two holders in any fault", Quorum, with(annHoldsOn, throughout(^0)), TooManyHolders},
	{"two holders in a handoff", Async, with(annHoldsOn, throughout(RoleChange)), TooManyHolders},
	{"the first holder's lease has ended", Quorum, with(annHoldsOn, func(s story) { s.ann.LeaseEnd = at(13) }), ""},
	{"two holders without tokens", Quorum, with(annHoldsOn, func(s story) { s.ann.Token = 0 }), TooManyHolders},
	{"two of two permits", Quorum, with(annHoldsOn, func(s story) { s.ann.Permits, s.bob.Permits = 2, 2 }), ""},
	{"three of two permits", Quorum, with(annHoldsOn, func(s story) {
		third := s.grant("eve", 0, 13.5)
		third.Released = time.Time{}
		s.ann.Permits, s.bob.Permits, third.Permits = 2, 2, 2
	}), TooManyHolders},

	{"a token twice", Async, with(throughout(^0), func(s story) { s.Calls = calls(2, 20, 21) }), TokenTwice},
	{"a lower token", Quorum, func(s story) { s.Calls = calls(7, 1, 2) }, TokenFalls},
	{"a lower token after an outage", Async, with(throughout(Outage|Crash), func(s story) { s.Calls = calls(7, 1, 2) }), TokenFalls},
	{"overlapping calls", Quorum, func(s story) { s.Calls = slices.Concat(calls(3, 20, 25), calls(4, 22, 23)) }, NotLinearizable},

	{"a refused release", Quorum, refuseAnn, ReleaseRefused},
	{"a refused renewal", Quorum, with(refuseAnn, func(s story) { s.ann.ReleaseSent = time.Time{} }), KeepRefused},
	{"a refusal after the lease", Quorum, with(refuseAnn, func(s story) { s.ann.LeaseEnd = at(12) }), ""},
	{"a late grant", Quorum, lateGrant, LateGrant},
	{"a late grant on a busy machine", Quorum, with(lateGrant, throughout(Stall)), ""},

	{"a held key looks free", Quorum, func(s story) { s.look(0, "", 11) }, WrongLook},
	{"a later holder is shown too early", Quorum, func(s story) { s.look(2, "bob", 11) }, WrongLook},
	{"a released holder is shown", Quorum, func(s story) { s.look(1, "ann", 12.5) }, WrongLook},
	{"an earlier holder is shown", Quorum, func(s story) {
		s.ann.Released = time.Time{}
		s.look(1, "ann", 20)
	}, WrongLook},
	{"a look during the release", Quorum, func(s story) { s.look(0, "", 11.95) }, ""},
	{"a look has another value", Async, with(throughout(^0), func(s story) { s.look(1, "eve", 11) }), WrongValue},

	{"a job runs twice", Quorum, func(s story) { s.once(Ran, 30, 31) }, OnceTwice},
	{"a job runs in the next period", Quorum, func(s story) { s.once(Ran, 69, 71) }, ""},
	{"a job runs again after a call that outlasted its lease", Quorum, func(s story) { s.once(Ran, 5, 26) }, ""},
	{"a job is skipped before it has run", Quorum, func(s story) { s.once(Skipped, 1, 2) }, OnceNever},

	{"a lock is resumed twice", Quorum, with(throughout(^0), func(s story) { s.resume(9, 41, 43) }), ResumedTwice},
	{"a lock is resumed within a longer hold", Quorum, func(s story) { s.resume(9, 39, 43) }, ResumedTwice},
	{"a lock is resumed after a detach", Quorum, func(s story) { s.resume(9, 42.1, 43) }, ""},
	{"another lock is resumed", Quorum, func(s story) { s.resume(10, 41, 43) }, ""},
	{"a lock is resumed twice without a fault", Async, func(s story) { s.resume(9, 41, 43) }, ResumedTwice},

	{"an ending before the release", Quorum, func(s story) { s.lines[0].Seen = at(11) }, EarlyEnding},
	{"the ending of a grant that nobody can have had", Quorum, func(s story) {
		s.AddLine(ending(&Grant{Key: "door", Token: 9}, "expired", 14))
	}, EarlyEnding},
	{"the history ends a held grant", Quorum, func(s story) { s.AddHistory([]Line{entry(s.bob, "expired", 14)}) }, EarlyEnding},
	{"an uncertain line contradicts", Async, func(s story) {
		l := ending(s.ann, "expired", 11)
		l.Uncertain = true
		s.AddLine(l)
	}, ""},
	{"an uncertain line with a quorum", Quorum, func(s story) { s.lines[0].Uncertain = true }, WrongEnding},
	{"a release is called expired", Quorum, func(s story) { s.lines[0].Ended = "expired" }, WrongEnding},
	{"the claim of a resumed lock is called done", Quorum, endsAsDone("export#resumed-9"), ""},
	{"the claim of a lock that nobody resumed is called done", Quorum, endsAsDone("export#resumed-8"), WrongEnding},
	{"a resumed lock is called done", Quorum, endsAsDone("export"), WrongEnding},
	{"a record is called done while it is held", Quorum, with(annLeavesRecord, func(s story) { s.lines[0] = ending(s.ann, "done", 10.5) }), ""},
	{"a record is called expired while it is held", Quorum, with(annLeavesRecord, func(s story) { s.lines[0] = ending(s.ann, "expired", 10.5) }), EarlyEnding},
	{"a record looks free", Quorum, with(annLeavesRecord, func(s story) { s.look(0, "", 11) }), WrongLook},
	{"the release of a record has no line", Quorum, with(annLeavesRecord, func(s story) { s.lines = s.lines[1:] }), ""},
	{"a lock is called done", Async, with(throughout(^0), func(s story) { s.lines[0].Ended = "done" }), WrongEnding},
	{"an expiry is called released", Quorum, func(s story) {
		*s.ann = Grant{Caller: "ann", Key: "door", Token: 1, Value: "ann", Asked: at(9), Got: at(10), LeaseEnd: at(12), Abandoned: true, Lease: 3 * time.Second}
	}, WrongEnding},
	{"a line has another value", Quorum, func(s story) { s.lines[0].Value = "eve" }, WrongValue},

	{"two lines", Quorum, with(endedAgain, throughout(^0)), TwoEndings},
	{"two lines without a quorum", Async, endedAgain, TwoEndings},
	{"two lines, and the first node is cut off", Async, with(endedAgain, func(s story) { s.event(Unreplicated, 12.2, 13, 1) }), ""},
	{"two lines, and another node is cut off", Async, with(endedAgain, func(s story) { s.event(Unreplicated, 12.2, 13, 3) }), TwoEndings},
	{"two lines, and the first node is cut off later", Async, with(endedAgain, func(s story) { s.event(Unreplicated, 17, 18, 1) }), TwoEndings},
	{"two lines, one of them uncertain", Async, with(endedAgain, func(s story) { s.lines[0].Uncertain = true }), ""},
	{"two entries in one history", Quorum, func(s story) { s.AddHistory([]Line{entry(s.ann, "released", 20), entry(s.ann, "released", 20)}) }, TwoEndings},

	{"a line is missing", Quorum, func(s story) { s.lines = s.lines[1:] }, NoEnding},
	{"a line is missing after a crash", Quorum, func(s story) {
		s.lines = s.lines[1:]
		s.event(Crash, 12.3, 12.4)
	}, ""},
	{"a line was dropped", Quorum, func(s story) { s.lines[0] = Line{Event: "dropped"} }, ""},
	{"no line at a stop", Quorum, func(s story) { s.ann.HeldAtAStop = true }, NoHeldLine},
	{"a line at a stop is no ending", Quorum, func(s story) {
		s.ann.HeldAtAStop = true
		l := ending(s.ann, "", 11)
		l.Event = "held"
		s.AddLine(l)
	}, ""},

	{"a list has no client", Quorum, func(s story) { s.holders[0].Client = "" }, WrongOwner},
	{"a list has another client", Quorum, func(s story) { s.holders[0].Client = "node2" }, WrongOwner},
	{"a line has another caller's client", Quorum, func(s story) { s.lines[1].Client = "ann@host" }, WrongOwner},
	{"a line has another account", Quorum, func(s story) { s.lines[0].Account = "bob" }, WrongOwner},

	{"an odd answer", Async, with(throughout(^0), func(s story) { s.Report(OddAnswer, "ann", origin, "E") }), OddAnswer},
	{"a ready node fails", Quorum, reports(ReadyButFails), ReadyButFails},
	{"a ready node fails in a failover", Quorum, with(throughout(RoleChange), reports(ReadyButFails)), ""},
	{"a node refuses slowly", Quorum, reports(SlowRefusal), SlowRefusal},
	{"ports stay occupied", Quorum, with(throughout(^0), reports(PortsOccupied)), PortsOccupied},
	{"no space on a disk that has space", Quorum, reports(NoSpace), NoSpace},
	{"no space on one full disk", Quorum, with(fullDisks(1), reports(NoSpace)), NoSpace},
	{"no space on one full disk of a stalled machine", Quorum, with(fullDisks(1), throughout(Stall), reports(NoSpace)), ""},
	{"no space on a majority's full disks", Quorum, with(fullDisks(1, 2), reports(NoSpace)), ""},
	{"a node is ready alone", Async, func(s story) { s.Report(ReadyAlone, "", origin, "node 1") }, ReadyAlone},
	{"a node is ready alone on a busy machine", Async, with(throughout(Stall), func(s story) { s.Report(ReadyAlone, "", origin, "node 1") }), ""},
}

func TestRules(t *testing.T) { runCases(t, cases) }

func runCases(t *testing.T, cases []storyCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newStory(c.mode)
			c.change(s)
			findings := s.Judge().Findings
			if c.want != "" && len(findings) == 0 {
				t.Errorf("want: %s; got no finding", c.want)
			}
			for _, f := range findings {
				if f.Rule != c.want {
					t.Errorf("want %q; got: %v", c.want, f)
				}
			}
		})
	}
}

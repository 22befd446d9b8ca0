package judge

import (
	"testing"
	"time"
)

// active adds a term. With the end 0, the node is active until its process ends.
func active(node int, from, to float64) func(story) {
	return func(s story) {
		term := Term{Node: node, From: at(from), Elected: true}
		if to != 0 {
			term.To = at(to)
		}
		s.AddTerm(term)
	}
}

func happens(event Event, second float64, nodes ...int) func(story) {
	return func(s story) { s.event(event, second, second+0.1, nodes...) }
}

// gate is a grant of second 50, on a key that no other caller of the story uses.
func (s story) gate() *Grant {
	for _, g := range s.grants {
		if g.Key == "gate" {
			return g
		}
	}
	g := &Grant{Key: "gate", Token: 7, Asked: at(49.9), Got: at(50), LeaseEnd: at(1000)}
	s.AddGrant(g)
	return g
}

func gateShows(token uint64, sent float64) func(story) {
	return func(s story) {
		s.gate()
		s.AddLook(Look{Key: "gate", Token: token, Sent: at(sent), Done: at(sent + 0.1)})
	}
}

func gateIsFree(sent float64) func(story) { return gateShows(0, sent) }

func gateIsRenewed(second float64) func(story) {
	return func(s story) { s.gate().Renewed = at(second) }
}

func gateIsRefused(second float64) func(story) {
	return func(s story) {
		s.gate().ReleaseSent = at(second)
		s.gate().Refused = at(second + 0.1)
	}
}

func gateIsReleased(second float64) func(story) {
	return func(s story) {
		s.gate().ReleaseSent = at(second)
		s.gate().Released = at(second + 0.1)
		s.AddLine(Line{Event: "dropped"}) // so that no line is demanded
	}
}

func gateIsListed(nodes ...int) func(story) {
	return func(s story) {
		for _, node := range nodes {
			s.AddCopy(Copy{Node: node, Grant: s.gate(), Seen: at(50.5)})
		}
	}
}

// anotherIsListed lets node 3 list a grant that was asked for at some second.
func anotherIsListed(asked float64) func(story) {
	return func(s story) { s.AddCopy(Copy{Node: 3, Grant: &Grant{Asked: at(asked)}, Seen: at(51)}) }
}

const tokenOfNextTerm = 1<<32 + 1

func grantedInNextTerm(key string, got float64) func(story) {
	return func(s story) {
		s.gate()
		s.AddGrant(&Grant{Key: key, Token: tokenOfNextTerm, Asked: at(got - 0.1), Got: at(got), LeaseEnd: at(got + 0.5)})
	}
}

func lowerToken(got float64) func(story) {
	return with(grantedInNextTerm("other", 53), func(s story) {
		s.AddGrant(&Grant{Key: "third", Token: 8, Asked: at(got - 0.1), Got: at(got)})
	})
}

func onceRunsTwice(first, second float64) func(story) {
	return func(s story) {
		for _, asked := range []float64{first, second} {
			s.AddOnce(Once{Key: "report", Period: time.Minute, Lease: 20 * time.Second, Asked: at(asked), Done: at(asked + 0.2), Result: Ran})
		}
	}
}

func resumedTwice(s story) {
	s.resume(10, 51, 56)
	s.resume(10, 54, 55)
}

// lossCase has one finding, which is allowed for the cause, or not allowed if the cause is empty.
type lossCase struct {
	name   string
	mode   Mode
	change func(story)
	rule   Rule
	cause  Cause
}

func runLossCases(t *testing.T, cases []lossCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newStory(c.mode)
			c.change(s)
			verdict := s.Judge()
			all := append(verdict.Findings, verdict.Allowed...)
			if len(all) != 1 {
				t.Fatalf("want one finding; got %v", all)
			}
			if all[0].Rule != c.rule || all[0].Cause != c.cause {
				t.Errorf("want %q with the cause %q; got the cause %q for: %v", c.rule, c.cause, all[0].Cause, all[0])
			}
		})
	}
}

func TestEveryCopyEnded(t *testing.T) {
	crash := with(active(1, 0, 0), happens(Crash, 52, 1), active(2, 52.05, 0))
	stop := with(active(1, 0, 0), happens(Stop, 52, 1), active(2, 52.2, 0))
	lost := gateIsFree(60)
	runLossCases(t, []lossCase{
		{"nothing has happened", Async, lost, WrongLook, ""},
		{"the machine stalls, and no node takes over", Async, with(throughout(Stall), lost), WrongLook, ""},
		{"the active node crashes", Async, with(crash, lost), WrongLook, EveryCopyEnded},
		{"the active node crashes in quorum mode", Quorum, with(crash, lost), WrongLook, ""},
		{"the lock is gone before the crash", Async, with(crash, gateIsFree(51)), WrongLook, ""},
		{"the crash is before the grant", Async, with(active(1, 0, 0), happens(Crash, 45, 1), lost), WrongLook, ""},
		{"a standby crashes", Async, with(active(1, 0, 0), happens(Crash, 52, 2), lost), WrongLook, ""},
		{"the active node stops", Async, with(stop, lost), WrongLook, ""},
		{"the active node stops on a stalled machine", Async, with(stop, throughout(Stall), lost), WrongLook, EveryCopyEnded},

		{"a living node has listed the lock", Async, with(crash, gateIsListed(3), lost), WrongLook, ""},
		{"only the crashed node has listed the lock", Async, with(crash, gateIsListed(1), lost), WrongLook, EveryCopyEnded},
		{"the node that listed the lock has ended too", Async, with(crash, gateIsListed(3), happens(Stop, 51, 3), lost), WrongLook, EveryCopyEnded},
		{"a living node has listed a later lock", Async, with(crash, anotherIsListed(50.2), lost), WrongLook, ""},
		{"a living node has listed an earlier lock", Async, with(crash, anotherIsListed(49), lost), WrongLook, EveryCopyEnded},
		{"a renewal follows the listing", Async, with(crash, gateIsListed(3), gateIsRenewed(51), lost), WrongLook, EveryCopyEnded},
		{"all nodes end", Async, with(gateIsListed(1, 2, 3), happens(Outage, 52, 1, 2, 3), lost), WrongLook, EveryCopyEnded},

		{"a second holder", Async, with(crash, grantedInNextTerm("gate", 60)), TooManyHolders, EveryCopyEnded},
		{"a refused release", Async, with(crash, gateIsRefused(60)), ReleaseRefused, EveryCopyEnded},
		{"a lost release", Async, with(crash, gateIsListed(3), gateIsReleased(51), gateShows(7, 60)), WrongLook, EveryCopyEnded},
		{"a release after the crash is lost", Async, with(crash, gateIsReleased(55), gateShows(7, 60)), WrongLook, ""},
		{"a lost record", Async, with(crash, onceRunsTwice(51, 60)), OnceTwice, EveryCopyEnded},
		{"a lost record that a standby had", Async, with(crash, anotherIsListed(50.2), onceRunsTwice(45, 60)), OnceTwice, ""},
		{"a lost claim", Async, with(crash, resumedTwice), ResumedTwice, EveryCopyEnded},
		{"a lower token", Async, with(crash, lowerToken(54)), TokenFalls, ""},
	})
}

func TestStoredCopies(t *testing.T) {
	crash := with(active(1, 0, 0), happens(Crash, 52, 1), active(2, 52.05, 0))
	lostDisk := with(active(1, 0, 0), happens(Crash|LostDisk, 52, 1), active(2, 52.05, 0))
	allCrash := happens(Crash|Outage, 52, 1, 2, 3)
	powerCut := happens(Crash|Outage|PowerCut, 52, 1, 2, 3)
	inSync := happens(InSync, 45, 1, 2, 3)
	lost, returned := gateIsFree(60), gateShows(7, 60)
	runLossCases(t, []lossCase{
		{"the active node crashes without a standby in sync", Sync, with(crash, lost), WrongLook, ""},
		{"all nodes stop", Sync, with(happens(Outage, 52, 1, 2, 3), lost), WrongLook, ""},
		{"all nodes crash", Sync, with(allCrash, lost), WrongLook, ""},
		{"all nodes lose power", Sync, with(powerCut, lost), WrongLook, ""},
		{"a second holder", Sync, with(powerCut, grantedInNextTerm("gate", 60)), TooManyHolders, ""},
		{"a lost record", Sync, with(powerCut, onceRunsTwice(51.5, 60)), OnceTwice, ""},

		{"a release just before a power cut", Sync, with(powerCut, gateIsReleased(51.8), returned), WrongLook, ReleaseNotFlushed},
		{"a release long before a power cut", Sync, with(powerCut, gateIsReleased(50.5), returned), WrongLook, ""},
		{"a release just before a crash", Sync, with(allCrash, gateIsReleased(51.8), returned), WrongLook, ""},

		{"standbys are in sync", Sync, with(lostDisk, inSync, lost), WrongLook, ""},
		{"one standby is in sync", Sync, with(lostDisk, inSync, happens(OutOfSync, 47, 2), lost), WrongLook, ""},
		{"no standby is in sync", Sync, with(lostDisk, inSync, happens(OutOfSync, 47, 2, 3), lost), WrongLook, EveryDiskLost},
		{"the standbys fall behind after the grant", Sync, with(lostDisk, inSync, happens(OutOfSync, 51, 2, 3), lost), WrongLook, ""},
		{"the standbys are in sync only after the grant", Sync, with(lostDisk, happens(InSync, 51, 1, 2, 3), lost), WrongLook, EveryDiskLost},
		{"the standby in sync crashes too", Sync, with(lostDisk, happens(InSync, 45, 1, 3), happens(Crash, 51, 3), lost), WrongLook, EveryDiskLost},
		{"the standbys were in sync in an earlier term", Sync, with(inSync, active(1, 47, 0), happens(Crash|LostDisk, 52, 1), lost), WrongLook, EveryDiskLost},
	})
}

func TestSplitBrain(t *testing.T) {
	split := with(active(1, 0, 0), active(2, 52, 56))
	handoff := func(s story) {
		s.AddTerm(Term{Node: 1, From: at(0), To: at(56), Successor: 2})
		s.AddTerm(Term{Node: 2, From: at(52)})
	}
	restarted := with(gateIsListed(1, 2, 3), active(2, 0, 56), happens(Stop, 51, 1), active(1, 52, 0))
	lostAnswer := func(s story) {
		s.AddLine(Line{Event: "grant", Key: "gate", Token: tokenOfNextTerm, Ended: "expired", Uncertain: true, Seen: at(58)})
	}
	runLossCases(t, []lossCase{
		{"an answer of one side", Sync, with(split, gateIsFree(54)), WrongLook, AnsweredBeforeMerge},
		{"an answer of one side in quorum mode", Quorum, with(split, gateIsFree(54)), WrongLook, ""},
		{"an answer before the split", Sync, with(split, gateIsFree(51)), WrongLook, ""},
		{"an answer after the merge", Sync, with(split, gateIsFree(60)), WrongLook, ""},
		{"a refusal by one side", Sync, with(split, gateIsRefused(54)), ReleaseRefused, AnsweredBeforeMerge},
		{"a refusal after the merge", Sync, with(split, gateIsRefused(60)), ReleaseRefused, ""},
		{"the terms of a handoff overlap", Sync, with(handoff, gateIsFree(54)), WrongLook, ""},
		{"both sides have listed the lock", Async, with(split, gateIsListed(1, 2), gateIsFree(54)), WrongLook, ""},
		{"only one side has the renewal", Sync, with(split, gateIsListed(1, 2), gateIsRenewed(53), gateIsFree(54)), WrongLook, AnsweredBeforeMerge},

		{"a restarted node answers alone", Sync, with(restarted, gateIsFree(54)), WrongLook, AnsweredBeforeMerge},
		{"the merge with a restarted node drops a lock", Sync, with(restarted, gateIsFree(60)), WrongLook, ""},

		{"two holders", Sync, with(split, grantedInNextTerm("gate", 54)), TooManyHolders, AnsweredBeforeMerge},
		{"two holders after the merge", Sync, with(split, grantedInNextTerm("gate", 60)), TooManyHolders, ""},
		{"the other side has granted another key", Sync, with(split, grantedInNextTerm("other", 54), gateIsFree(60)), WrongLook, ""},
		{"the other side has granted the key", Sync, with(split, grantedInNextTerm("gate", 54), func(s story) {
			s.grants[len(s.grants)-1].ReleaseSent = at(54) // so that the two holders are no further finding
		}, gateIsRefused(60)), ReleaseRefused, GrantedOnBothSides},
		{"the answer of the other side was lost", Sync, with(split, lostAnswer, gateIsFree(60)), WrongLook, GrantedOnBothSides},
		{"a job runs on both sides", Sync, with(split, onceRunsTwice(53, 54)), OnceTwice, AnsweredBeforeMerge},
		{"a job runs again after the merge", Sync, with(split, onceRunsTwice(53, 60)), OnceTwice, ""},
		{"a claim on both sides", Sync, with(split, resumedTwice), ResumedTwice, AnsweredBeforeMerge},
		{"a lower token of one side", Sync, with(split, lowerToken(54)), TokenFalls, AnsweredBeforeMerge},
		{"a lower token after the merge", Sync, with(split, lowerToken(60)), TokenFalls, ""},
	})
}

func TestOtherCauses(t *testing.T) {
	runLossCases(t, []lossCase{
		{"full disks", Quorum, with(fullDisks(2, 3), throughout(Pause), reports(NoSpace)), NoSpace, "no majority had disk space"},
		{"a second ending", Async, with(endedAgain, happens(Unreplicated, 12.2, 1)), TwoEndings, EndingUnreplicated},
		{"a new key is refused in a split", Async, with(active(1, -9, 0), active(2, -5, 1000), reports(NewKeyRefused)), NewKeyRefused, AnsweredBeforeMerge},
		{"a new key is refused on a stalled machine", Async, with(throughout(Stall), reports(NewKeyRefused)), NewKeyRefused, ""},
	})
}

package judge

import "testing"

func waits(from, to float64) func(story) {
	return func(s story) { s.AddWait(Span{at(from), at(to)}) }
}

func twoNodes(s story) { s.Nodes = 2 }

// waitsOften lets a client wait in every 1.5 s, from second 50 on.
func waitsOften(times int, seconds float64) func(story) {
	return func(s story) {
		for i := range times {
			from := 50 + 1.5*float64(i)
			waits(from, from+seconds)(s)
		}
	}
}

func during(event Event, from, to float64) func(story) {
	return func(s story) { s.event(event, from, to) }
}

// takesOver lets a node with a bad link become active in every 3 s, from second 50 on.
func takesOver(times int) func(story) {
	return func(s story) {
		s.event(SlowLink, 49, 75, 3)
		for i := range times {
			from := 50 + 3*float64(i)
			active(3, from, from+1)(s)
		}
	}
}

// abandoned adds a grant whose lease ends at second 66, and a look that shows a holder of its key.
func abandoned(shown uint64, seen float64) func(story) {
	return func(s story) {
		s.AddGrant(&Grant{Key: "gate", Token: 7, Asked: at(49.9), Got: at(50), LeaseEnd: at(65.9), Abandoned: true, Lease: at(66).Sub(at(50))})
		s.AddLook(Look{Key: "gate", Token: shown, Sent: at(seen), Done: at(seen + 0.1)})
	}
}

func TestLiveness(t *testing.T) {
	healthy := throughout(HealthyMajority)
	quiet := throughout(Quiet)
	runCases(t, []storyCase{
		{"a failover", Quorum, with(healthy, waits(50, 52)), ""},
		{"a long standstill", Quorum, with(healthy, waits(50, 56)), LongStandstill},
		{"a long standstill after a crash", Async, with(healthy, throughout(Crash|Split), waits(50, 56)), LongStandstill},
		{"a long standstill without a majority", Quorum, waits(50, 56), ""},
		{"a standstill ends soon after the majority is back", Quorum, with(during(HealthyMajority, 58, 70), waits(50, 60)), ""},
		{"a standstill goes on after the majority is back", Quorum, with(during(HealthyMajority, 52, 70), waits(50, 60)), LongStandstill},
		{"a stall explains a standstill", Quorum, with(healthy, during(Stall, 51, 53), waits(50, 56)), ""},
		{"a stall explains too little", Quorum, with(healthy, during(Stall, 51, 53), waits(50, 58)), LongStandstill},
		{"stalls that overlap count once", Quorum, with(healthy, during(Stall, 52, 53), during(Stall, 51, 53), waits(50, 57.5)), LongStandstill},
		{"a standstill on an overloaded machine", Quorum, with(healthy, throughout(Overload), waits(50, 60)), ""},
		{"a hung disk is noticed in time", Quorum, with(healthy, throughout(HungDisk), waits(50, 57)), ""},
		{"a hung disk is noticed late", Quorum, with(healthy, throughout(HungDisk), waits(50, 61)), LongStandstill},
		{"a merge waits for a slow link", Async, with(healthy, throughout(SlowLink), during(Merge, 51, 57), waits(50, 58)), ""},
		{"a merge is slow on a good link", Async, with(healthy, during(Merge, 51, 57), waits(50, 58)), LongStandstill},
		{"a slow link without a merge", Async, with(healthy, throughout(SlowLink), waits(50, 58)), LongStandstill},

		{"a few short standstills", Quorum, with(quiet, waitsOften(5, 0.5)), ""},
		{"many short standstills", Quorum, with(quiet, waitsOften(6, 0.5)), ManyStandstills},
		{"a standby in sync has a slow link", Sync, with(quiet, throughout(SlowLink), waitsOften(9, 1)), ""},
		{"a standby has a slow link in async mode", Async, with(quiet, throughout(SlowLink), waitsOften(9, 1)), ManyStandstills},
		{"standstills outlast the sync timeout", Sync, with(quiet, throughout(SlowLink), waitsOften(9, 1.4)), ManyStandstills},
		{"many merges over a slow link", Sync, with(quiet, throughout(SlowLink|Merge), waitsOften(9, 1)), ManyStandstills},
		{"many standstills in sync mode on good links", Sync, with(quiet, waitsOften(9, 1)), ManyStandstills},
		{"the only standby stalls", Sync, with(twoNodes, quiet, throughout(Pause), waitsOften(9, 1)), ""},
		{"the only standby stalls in async mode", Async, with(twoNodes, quiet, throughout(Pause), waitsOften(9, 1)), ManyStandstills},
		{"one of two standbys stalls", Sync, with(quiet, throughout(Pause), waitsOften(9, 1)), ManyStandstills},
		{"the active node of two stalls", Sync, with(twoNodes, quiet, throughout(Pause|RoleChange), waitsOften(9, 1)), ManyStandstills},
		{"many slow calls", Quorum, with(quiet, waitsOften(20, 0.2)), ""},
		{"many short standstills under load", Quorum, with(healthy, waitsOften(20, 0.5)), ""},
		{"stalls explain some short standstills", Quorum, with(quiet, during(Stall, 50, 53), waitsOften(7, 0.5)), ""},
		{"stalls explain too few", Quorum, with(quiet, during(Stall, 50, 53), waitsOften(8, 0.5)), ManyStandstills},

		{"a few takeovers over a bad link", Async, takesOver(4), ""},
		{"many takeovers over a bad link", Async, takesOver(5), ManyTakeovers},
		{"many takeovers on an overloaded machine", Async, with(takesOver(5), throughout(Overload)), ""},
		{"a sick node is not reported", Async, reports(NotReported), NotReported},
		{"a sick node is not told from a stalled machine", Async, with(throughout(Stall), reports(NotReported)), ""},

		{"a lease ends in time", Quorum, abandoned(0, 66), ""},
		{"a lease ends early", Quorum, abandoned(0, 65), WrongLook},
		{"a lease ends a little late", Quorum, abandoned(7, 68), ""},
		{"a lease ends much too late", Quorum, abandoned(7, 71), LateLease},
		{"a lease is late on an overloaded machine", Quorum, with(throughout(Overload), abandoned(7, 71)), LateLease},
		{"a lease is late by an outage", Quorum, with(waits(52, 62), abandoned(7, 77)), ""},
		{"a lease is later than an outage explains", Quorum, with(waits(52, 54), abandoned(7, 77)), LateLease},
		{"an outage before the grant explains nothing", Quorum, with(waits(30, 49), abandoned(7, 77)), LateLease},
		{"a split explains no late lease", Sync, with(throughout(Split), abandoned(7, 77)), LateLease},
		{"a crash of all nodes adds a second", Sync, with(during(Outage, 52, 53), abandoned(7, 67.5)), ""},
		{"a crash of all nodes adds more", Sync, with(during(Outage, 52, 53), abandoned(7, 69)), LateLease},
		{"a power cut of all nodes adds more", Sync, with(during(Outage|PowerCut, 52, 53), abandoned(7, 77)), ""},
		{"a lease is late without a takeover", Async, abandoned(7, 67.5), LateLease},
		{"a lease is late by its replication", Async, abandoned(7, 66.5), ""},
		{"replication is slow on an overloaded machine", Async, with(throughout(Overload), abandoned(7, 69)), ""},
		{"a takeover adds its margin", Async, with(active(2, 55, 100), abandoned(7, 68.5)), ""},
		{"a takeover adds more than its margin", Async, with(active(2, 55, 100), abandoned(7, 69.5)), LateLease},
		{"a takeover before the grant adds nothing", Async, with(active(2, 45, 100), abandoned(7, 68.5)), LateLease},
		{"a merge adds its margin too", Async, with(active(2, 55, 100), during(Merge, 57, 57.1), abandoned(7, 70.5)), ""},
		{"a split ends with a merge that no log has", Async, with(active(1, 0, 100), active(2, 55, 57), abandoned(7, 70.5)), ""},
		{"a grant crosses a slow link before a takeover", Async, with(during(SlowLink, 45, 54), active(2, 55, 100), abandoned(7, 72)), ""},
		{"a slow link without a takeover", Async, with(during(SlowLink, 45, 54), abandoned(7, 69)), LateLease},
		{"a link is slow after the grant", Async, with(during(SlowLink, 52, 60), active(2, 61, 100), abandoned(7, 72)), LateLease},
	})
}

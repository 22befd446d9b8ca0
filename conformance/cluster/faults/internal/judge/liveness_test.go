package judge

import "testing"

func waits(from, to float64) func(story) {
	return func(s story) { s.AddWait(Span{at(from), at(to)}) }
}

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

		{"a few short standstills", Quorum, with(quiet, waitsOften(5, 0.5)), ""},
		{"many short standstills", Quorum, with(quiet, waitsOften(6, 0.5)), ManyStandstills},
		{"many slow calls", Quorum, with(quiet, waitsOften(20, 0.2)), ""},
		{"many short standstills under load", Quorum, with(healthy, waitsOften(20, 0.5)), ""},
		{"stalls explain some short standstills", Quorum, with(quiet, during(Stall, 50, 53), waitsOften(7, 0.5)), ""},
		{"stalls explain too few", Quorum, with(quiet, during(Stall, 50, 53), waitsOften(8, 0.5)), ManyStandstills},

		{"a lease ends in time", Quorum, abandoned(0, 66), ""},
		{"a lease ends early", Quorum, abandoned(0, 65), WrongLook},
		{"a lease ends a little late", Quorum, abandoned(7, 68), ""},
		{"a lease ends much too late", Quorum, abandoned(7, 71), LateLease},
		{"a lease is late on an overloaded machine", Quorum, with(throughout(Overload), abandoned(7, 71)), LateLease},
		{"a lease is late by an outage", Quorum, with(waits(52, 62), abandoned(7, 77)), ""},
		{"a lease is later than an outage explains", Quorum, with(waits(52, 54), abandoned(7, 77)), LateLease},
		{"an outage before the grant explains nothing", Quorum, with(waits(30, 49), abandoned(7, 77)), LateLease},
		{"a merge brings a lease back", Sync, with(throughout(Split), abandoned(7, 77)), ""},
	})
}

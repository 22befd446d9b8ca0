package report

import (
	"slices"
)

// Safe is the profile on which the safety of a client (SPEC.md 17.3) or of a cluster rests. Its scenarios have it as
// a tag, beside their own profile.
const Safe = "safe"

// safety says whether the profile Safe was checked. Only a client and a cluster have one.
type safety string

const (
	safetyPassed    safety = "passed"
	safetyFailed    safety = "failed"
	safetyUnchecked safety = "not checked"
)

// byHand lists the mistakes that no run can see. The guide has the same list.
var byHand = []string{
	"The count runs on a monotonic clock, and never on the time of day.",
	"The count starts from a time that the client reads before it writes the request, and never after the write.",
	"To say whether a lock is held, the client reads that clock. A flag that a timer sets is late after a pause.",
	"If the client sends nonces, their random characters come from the operating system, and a forked child draws new ones.",
	"Each request is written whole, also when the socket takes only a part of it or several threads write.",
	"No finalizer, exit hook or signal handler releases a lock whose work may still run.",
	"The testee only passes on what the library says, and lists renew and enter if the library offers them.",
}

// clusterByHand is the same for a cluster, whose nodes share one machine in a run. The manual has the same list.
var clusterByHand = []string{
	"Leases run on a monotonic clock, and travel between nodes as the time that is left, never as a time of day.",
	"Tokens also rise if the nodes' clocks differ or go back, and if a counter within the token overflows.",
	"A node syncs what its tokens rest on to the disk before it grants. With the profile quorum, that holds for every answered change.",
	"A standby that joins gets the whole table, however large, and every change that is made while the table is on its way.",
	"A standby that falls behind misses no change.",
	"The rules for priority and for majorities also hold with more than three nodes.",
}

// serverByHand is the same for a single server, which the suite can't restart or configure. The manual has the same list.
var serverByHand = []string{
	"Tokens go on rising after a restart, also after a crash or a power cut, and if the clock has gone back.",
	"Tokens don't wrap around when a counter overflows.",
	"Leases and waits run on a monotonic clock.",
	"No change of a limit or a setting shortens a lease that was granted.",
}

func (c *Certificate) isOfCluster() bool { return c.Half == "cluster" }

// byHand returns nothing until the scenarios on which safety rests have passed.
func (c *Certificate) byHand() []string {
	switch {
	case c.Half == "server" && slices.Contains(c.Passed(), "core"):
		return slices.Clone(serverByHand)
	case c.safety() != safetyPassed:
		return nil
	case c.isOfCluster():
		return slices.Clone(clusterByHand)
	}
	return slices.Clone(byHand)
}

// safety follows from the results, so the certificates of every version of the suite have one.
func (c *Certificate) safety() safety {
	switch {
	case c.Half != "client" && c.Half != "basic" && !c.isOfCluster():
		return ""
	case sum(Safe, c.Results).Must.Failed > 0:
		return safetyFailed
	case slices.Contains(c.Passed(), Safe):
		return safetyPassed
	}
	return safetyUnchecked
}

// SafetyNote says in a sentence whether the safety of a client or a cluster was checked. It is empty for a single server.
func (c *Certificate) SafetyNote() string {
	target := "client"
	if c.isOfCluster() {
		target = "cluster"
	}
	return map[safety]string{
		safetyPassed:    "Safety was checked: the " + target + " passed the profile safe.",
		safetyFailed:    "Safety was checked, and the " + target + " is NOT safe: it failed a scenario of the profile safe.",
		safetyUnchecked: "Safety was NOT checked, so this " + target + " may let two programs hold one lock. To check it, run the suite with --profile safe and without --tags.",
	}[c.safety()]
}

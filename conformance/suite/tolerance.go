package suite

import "time"

// These are the suite's timing tolerances, with their reasons. Steps use no
// others.
const (
	// Early is 0: nothing may happen early. Time counts from just before the suite
	// sent the request, so the target's clock started later.
	Early = 0 * time.Millisecond

	// Late is how late a lease or a wait may end, counted from after the suite read
	// the answer that began it. SPEC.md 7.3 says 50 ms; the rest allows for load and
	// the network.
	Late = 250 * time.Millisecond

	// LateAdvice is the limit of SPEC.md 7.3, for @should scenarios.
	LateAdvice = 50 * time.Millisecond

	// AtOnce is the limit for immediate reactions. It distinguishes them from the next
	// tick of a one-second timer.
	AtOnce = 250 * time.Millisecond

	// HandOver is how soon the next waiter must get a released key. A dead waiter in
	// between would hold the key for seconds.
	HandOver = 100 * time.Millisecond

	// Quiet is how long the suite listens to check that nothing arrives.
	Quiet = time.Second

	// Answer is the timeout for an answer whose timing the scenario doesn't test.
	Answer = 5 * time.Second

	// ServerAnswer replaces Answer in the server half. It is shorter than the leases
	// of 5 s there, so an expiring lease can't hide a wrong grant.
	ServerAnswer = 4 * time.Second

	// Settle lets one connection's request reach the server before another
	// connection's: the specification orders them only if the first was
	// answered, and a request that waits is not. Where the target has the
	// profile ping, a ping on the same connection settles it exactly, instead.
	Settle = 100 * time.Millisecond

	// PollsApart is the pause between the requests that look for the start and the
	// end of a lease. A server that is wrong by less may go unnoticed.
	PollsApart = 5 * time.Millisecond

	// SleepOff is how late the suite may wake up during a @timed scenario before the
	// machine counts as busy. It is far below Late.
	SleepOff = 20 * time.Millisecond
)

// attempts is how often a @timed scenario is run again, alone, before it is
// given up as not judged.
const attempts = 3

// hopeless is how many further attempts may count for nothing before the run ends
// without more of them: this machine is too busy, and the rest would take an hour.
const hopeless = 30

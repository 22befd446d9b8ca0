package report

import (
	"slices"
)

// Safe is the profile on which the safety of a client rests (SPEC.md 17.3). Its scenarios have it as a tag, beside
// their own profile.
const Safe = "safe"

// safety says whether the profile Safe was checked. Only a client has one.
type safety string

const (
	safetyPassed    safety = "passed"
	safetyFailed    safety = "failed"
	safetyUnchecked safety = "not checked"
)

// byHand lists the mistakes that no run can see. The guide has the same list.
var byHand = []string{
	"The count runs on a monotonic clock, and never on the time of day.",
	"To say whether a lock is held, the client reads that clock. A flag that a timer sets is late after a pause.",
	"If the client sends nonces, their random characters come from the operating system, and a forked child draws new ones.",
	"Each request is written whole, also when the socket takes only a part of it or several threads write.",
	"No finalizer, exit hook or signal handler releases a lock whose work may still run.",
	"The testee only passes on what the library says, and lists renew and enter if the library offers them.",
}

// safety follows from the results, so the certificates of every version of the suite have one.
func (c *Certificate) safety() safety {
	switch {
	case c.Half != "client" && c.Half != "basic":
		return ""
	case sum(Safe, c.Results).Must.Failed > 0:
		return safetyFailed
	case slices.Contains(c.Passed(), Safe):
		return safetyPassed
	}
	return safetyUnchecked
}

// SafetyNote says in a sentence whether the safety of a client was checked. It is empty for other targets.
func (c *Certificate) SafetyNote() string {
	return map[safety]string{
		safetyPassed:    "Safety was checked: the client passed the profile safe.",
		safetyFailed:    "Safety was checked, and the client is NOT safe: it failed a scenario of the profile safe.",
		safetyUnchecked: "Safety was NOT checked, so this client may let two programs hold one lock. To check it, run the suite with --profile safe and without --tags.",
	}[c.safety()]
}

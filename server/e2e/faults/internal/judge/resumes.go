package judge

import (
	"fmt"
	"time"
)

// Resume is the time in which one caller could count on a lock that it has resumed.
type Resume struct {
	Caller string
	Key    string
	Token  uint64
	Asked  time.Time // before the call
	Got    time.Time // after the call
	Until  time.Time // before the client last said that the lock is held
}

func (r Resume) String() string {
	return fmt.Sprintf("%s's resume of grant %d of %s (asked %s, got %s, held until %s)",
		r.Caller, r.Token, r.Key, Clock(r.Asked), Clock(r.Got), Clock(r.Until))
}

// claimKey returns the key of the lock's claim. The test's keys are too short to be cut.
func (r Resume) claimKey() string { return fmt.Sprintf("%s#resumed-%d", r.Key, r.Token) }

// AddResume records a resumed lock.
func (r *Record) AddResume(resume Resume) { add(r, &r.resumes, resume) }

// checkResumes demands that only one caller at a time has a resumed lock (SPEC.md 13.22). A
// mode that can lose a grant can also lose a claim.
func (c *checker) checkResumes() {
	byToken := map[uint64][]Resume{}
	for _, r := range c.resumes {
		for _, other := range byToken[r.Token] {
			bothFrom := later(r.Got, other.Got)
			if earlier(r.Until, other.Until).After(bothFrom) {
				text := fmt.Sprintf("%v beside %v", r, other)
				f := Finding{Rule: ResumedTwice, Caller: r.Caller, From: earlier(r.Asked, other.Asked), To: bothFrom, Text: text}
				// Both claims, and each renewal that matters, are within the time of the finding.
				c.findUnless(f, c.causeOfLoss(change{Span: f.span()}, f.span()))
			}
		}
		byToken[r.Token] = append(byToken[r.Token], r)
	}
}

package client

import "time"

// A dead holder keeps its lock until its lease ends. So a call with the default wait goes on in short extra waits,
// until the holder has shown a sign of life (SPEC.md 13.23).
const (
	extraWait      = time.Second
	extraWaitsLast = 60 * time.Second // from the call
)

// signOfLife looks for a renewal or a new grant in the answers to W.
type signOfLife struct {
	giveUpAt time.Time // zero if the user has given a wait
	token    uint64    // of the first holder that was seen
	mark     time.Time // only a renewal moves the end of that holder's lease beyond it
	isSeen   bool
}

// note takes the answer to a W that was sent at asked.
func (s *signOfLife) note(h *Holder, asked time.Time) {
	if s.token == 0 {
		s.token = h.Token
		// A renewal adds a third of the lease, and a failover adds less.
		s.mark = time.Now().Add(h.Left + h.Left/4)
	}
	s.isSeen = s.isSeen || h.Token != s.token || asked.Add(h.Left).After(s.mark)
}

// nextWait returns the next extra wait, if the key is not busy yet.
func (s *signOfLife) nextWait() (wait time.Duration, waits bool) {
	wait = min(extraWait, time.Until(s.giveUpAt))
	return wait, !s.isSeen && wait >= time.Millisecond
}

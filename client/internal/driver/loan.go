package driver

import (
	"errors"
	"os"
	"time"
)

// To pass an answer from the goroutine that reads to its caller takes a switch of threads, which costs more than
// the request. So after a few answers for a lone caller, that goroutine lends the socket for a moment, and a caller
// that writes to it reads its own answer.
//
// The goroutine reads again when loanTime is over, or when anybody else writes. So the end of a connection, and of the
// context of a caller that reads, is noticed at most that much later.
const (
	loanTime  = 5 * time.Millisecond
	lendAfter = 4 // reads in a row that have finished the only call
)

// loan says who may read a socket.
type loan struct {
	state     loanState
	loneReads int
	ended     chan struct{}
	timer     *time.Timer
}

type loanState uint8

const (
	loanNone    loanState = iota // the goroutine reads
	loanOffered                  // nobody reads
	loanTaken                    // a caller reads
	loanOverdue                  // a caller reads, and the goroutine waits for it
)

// offer is called by the goroutine after a read. It reports whether the socket is lent.
func (l *loan) offer(s *socket) bool {
	switch {
	case !s.isTCP || s.isClosing || s.conn.Pending() > 0 || s.d.hasManyCallers:
		l.loneReads = 0
		return false
	case s.d.due.finished == 0:
		return false
	}
	l.loneReads++
	if l.loneReads < lendAfter || s.nc.SetReadDeadline(time.Now().Add(loanTime)) != nil {
		return false
	}
	if l.timer == nil {
		l.timer = time.NewTimer(loanTime)
		l.ended = make(chan struct{}, 1)
	}
	l.state = loanOffered
	return true
}

// awaitLoan returns when the goroutine may read again.
func (s *socket) awaitLoan() {
	l := &s.loan
	l.timer.Reset(loanTime)
	select {
	case <-l.ended:
		l.timer.Stop()
	case <-l.timer.C:
		s.d.Lock()
		l.recall()
		s.d.Unlock()
		<-l.ended
	}
	_ = s.nc.SetReadDeadline(time.Time{}) // it fails only for a closed socket, as the next read does
}

// take is called by a caller that has written, and waits. If it is not ready to read at once, the goroutine does.
func (l *loan) take(isReady bool) bool {
	if l.state != loanOffered || !isReady {
		l.recall()
		return false
	}
	l.state = loanTaken
	return true
}

// recall ends the loan, at once or when the caller has read.
func (l *loan) recall() {
	switch l.state {
	case loanOffered:
		l.state = loanNone
		l.ended <- struct{}{}
	case loanTaken:
		l.state = loanOverdue
	}
}

func (l *loan) hasExpired(err error) bool {
	return l.state != loanNone && errors.Is(err, os.ErrDeadlineExceeded)
}

// readFor reads until the call of w has finished, or until it has to wait for more than this socket.
func (s *socket) readFor(w *waiter) {
	l := &s.loan
	for {
		err := s.read()
		isNeeded := err != nil || l.state == loanOverdue
		hasPending := s.conn.Pending() > 0
		if !isNeeded && hasPending && !w.isFinished && s.d.due.isEmpty() {
			s.d.unlock()
			continue
		}
		l.state = loanOffered
		if isNeeded || hasPending {
			l.recall()
		}
		s.d.unlock().wake()
		return
	}
}

package clusterloop

import (
	"fmt"
	"time"
)

const (
	// standstillLimit is how long one call may keep the loop before the node counts as stuck. A busy
	// loop makes many short calls, and large tables and logs are read in small parts.
	standstillLimit = 10 * time.Second
	// answerLimit is how long an operator's request waits for the loop. It is less than the 3 s of
	// stiled --check.
	answerLimit = 2 * time.Second
)

// BusyFor is how long the main loop has been in its present call, 0 if it is waiting for work.
func (l *Loop) BusyFor() time.Duration {
	since := time.Duration(l.busySince.Load())
	if since == 0 {
		return 0
	}
	return l.cfg.Clock() - since
}

// Alive returns an error if the main loop stands still, so that only a restart helps.
func (l *Loop) Alive() error {
	busy := l.BusyFor()
	if busy < standstillLimit {
		return nil
	}
	return fmt.Errorf("the node's main loop has stood still for %v, so the node serves nobody: end it with SIGQUIT, "+
		"report the stacks that it prints, and start it again", busy.Round(time.Second))
}

// Responds returns an error if the main loop does not answer within a few seconds. Then Status and
// HandOff would wait for it.
func (l *Loop) Responds() error {
	err := l.Alive()
	if err != nil {
		return err
	}
	late := time.NewTimer(answerLimit)
	defer late.Stop()
	answered := make(chan struct{})
	posts := l.posts
	l.queued.Add(1)
	defer func() {
		if posts != nil {
			l.queued.Add(-1) // nothing was posted
		}
	}()
	for {
		select {
		case posts <- func(time.Duration) { close(answered) }:
			posts = nil
		case <-answered:
			return nil
		case <-l.ended:
			return nil
		case <-late.C:
			return fmt.Errorf("the node's main loop has not answered for %v: the node is overloaded or stuck; see /healthz", answerLimit)
		}
	}
}

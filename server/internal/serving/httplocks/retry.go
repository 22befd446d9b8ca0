package httplocks

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/stile-lock/stile/protocol"
)

const (
	// retryFor is how long a request is asked again after a failure. Then its caller had better try
	// another node, while its place in the queue is still kept.
	retryFor = 2 * time.Second
	// The pauses in between double from the first to the longest (SPEC.md 13.7).
	firstPause   = 5 * time.Millisecond
	longestPause = 200 * time.Millisecond
)

// ask sends a request to the active node, and again after a failover. Every request that this package
// sends can be repeated. Without a problem the answer is the request's good one, or T.
// When ctx ends, a request that was sent stays for linger, but is not sent again.
func (pl *pool) ask(ctx context.Context, who caller, r protocol.Request, linger time.Duration) (answer, *problem) {
	until, giveUp := time.Now().Add(r.Wait), time.Time{}
	repeated := false
	// A node at a limit still serves these, but may close a connection before it has read them (SPEC.md 11.5).
	ofAHolder := r.Op != protocol.OpAcquire && r.Op != protocol.OpWho
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		tried := time.Now()
		addr, _, changed := pl.node.Route()
		if pl.node.CutOff() {
			return answer{repeated: repeated}, problemOf(protocol.CodeNoActive, "this node can't reach the active node: ask another node")
		}
		a, err := pl.tryAndLinger(ctx, addr, who, r, linger)
		closedUnread := ofAHolder && a.Code == protocol.CodeLimit
		// This node refuses only after it has waited for an active one.
		peerNotServing := addr != "" && (a.Code == protocol.CodeNoActive || a.Code == protocol.CodeStopping)
		// What supersedes a request just after a failure is its own earlier try (SPEC.md 13.10).
		supersededByItself := a.Code == protocol.CodeSuperseded && repeated && time.Now().Before(giveUp)
		again := err != nil || a.Op == protocol.OpMoved || closedUnread || peerNotServing || supersededByItself
		unanswered := err != nil && !a.sent.IsZero()
		repeated = repeated || unanswered
		a.repeated = repeated
		if !again {
			return a, refusalIn(&a.Answer)
		}
		// A request that has stood in the queue starts anew. So does one at a silent node, until the cluster
		// has replaced that: the failure timeout may be long.
		waited := r.Wait > 0 && (time.Since(tried) > retryFor || isTimeout(err) || isClosed(changed))
		if giveUp.IsZero() || waited {
			giveUp, pause = time.Now().Add(retryFor), firstPause
		}
		select {
		case <-time.After(min(pause, time.Until(giveUp))):
		case <-changed:
			pause = firstPause
		case <-ctx.Done():
		}
		switch {
		case pl.running.Err() != nil:
			return a, problemOf(protocol.CodeStopping, "")
		case a.Code == protocol.CodeLimit && !time.Now().Before(giveUp):
			return a, refusalIn(&a.Answer)
		case ctx.Err() != nil, !time.Now().Before(giveUp):
			return a, problemOf(protocol.CodeNoActive, reasonOf(&a.Answer))
		case r.Wait > 0:
			r.Wait = waitUntil(until)
		}
	}
}

func isTimeout(err error) bool {
	var failure net.Error
	return errors.As(err, &failure) && failure.Timeout()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// waitUntil returns what is left of a wait. A request whose wait is over is still sent, without
// queueing: an earlier copy may have been granted.
func waitUntil(end time.Time) time.Duration {
	left := time.Until(end)
	if left < time.Millisecond {
		return protocol.NoQueue
	}
	return left
}

// refusalIn returns nil unless the answer is an E.
func refusalIn(a *protocol.Answer) *problem {
	switch {
	case a.Op != protocol.OpError:
		return nil
	case a.Code == protocol.CodeUnauthorized: // its text explains the hello
		return problemOf(a.Code, "")
	}
	p := problemOf(a.Code, string(a.Text))
	if a.Code == protocol.CodeUnknown {
		p.Code = string(a.CodeName)
	}
	return p
}

// reasonOf returns why the active node could not serve a request for now, "" if it has not said so.
func reasonOf(a *protocol.Answer) string {
	if a.Code != protocol.CodeNoActive {
		return ""
	}
	return string(a.Text)
}

// tryAndLinger is try, but leaves the request at the node for linger after ctx has ended.
func (pl *pool) tryAndLinger(ctx context.Context, addr string, who caller, r protocol.Request, linger time.Duration) (answer, error) {
	if linger == 0 || ctx.Err() != nil {
		return pl.try(ctx, addr, who, &r, nil)
	}
	var a answer
	var err error
	done := make(chan struct{})
	stay, leave := context.WithCancel(context.Background())
	go func() {
		defer close(done)
		defer leave()
		a, err = pl.try(stay, addr, who, &r, ctx.Done())
	}()
	select {
	case <-done:
		return a, err
	case <-ctx.Done():
	}
	go func() {
		defer leave()
		select {
		case <-done:
		case <-time.After(linger):
		case <-pl.running.Done():
		}
	}()
	return answer{}, ctx.Err()
}

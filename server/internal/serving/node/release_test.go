package node

import (
	"bufio"
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/core/replication"
)

// holderOfAStoringNode has a client that holds the key "old" with the token 1.
func holderOfAStoringNode(t *testing.T) (*Node, *replication.Log, *talk) {
	n, log := activeNode(t, contract.Disk)
	n.Table().Written(log.Pos())
	c := talkTo(t, n)
	c.say("A old 0 30")
	n.Table().Committed(log.Pos())
	c.hear("A old 1 30")
	return n, log, c
}

// The client counts the new lease from the sending of the release (SPEC.md 13.11), so that lease must be shorter.
func TestReleasePassesWaitingGrants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log, c := holderOfAStoringNode(t)
		c.say("A first 0 30")
		time.Sleep(250 * time.Millisecond)
		c.say("R old 1\nA second 0 30")
		n.Table().Written(log.Pos())
		c.hear("R old 1")
		time.Sleep(time.Second)
		n.Table().Committed(log.Pos())
		c.hear("A first 2 29.75")
		c.hear("A second 3 30")
	})
}

func TestReleasePassesNothingElse(t *testing.T) {
	for requests, answers := range map[string][]string{
		"A new 0 30\nR new 2":            {"A new 2 30", "R new 2"},
		"A new 0 30\nP word\nR old 1":    {"A new 2 30", "P word", "R old 1"},
		"A new 0 30\nR old one\nR old 1": {"A new 2 30", "E R old bad-request", "R old 1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, log, c := holderOfAStoringNode(t)
			c.say(requests)
			n.Table().Written(log.Pos())
			synctest.Wait()
			n.Table().Committed(log.Pos())
			for _, answer := range answers {
				c.hear(answer)
			}
		})
	}
}

func TestPostponedGrantIsNeverSentAfterTheRoleIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, log, c := holderOfAStoringNode(t)
		c.say("A new 0 30")
		n.Table().Abandon()
		n.Table().Committed(log.Pos())
		line, err := c.in.ReadString('\n')
		if err == nil {
			t.Errorf("received %q", line)
		}
	})
}

func TestPostponedGrantOfABrokenConnectionIsUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, _ := holderOfAStoringNode(t)
		ours, theirs := net.Pipe()
		n.ServeConn(theirs)
		c := &talk{t, ours, bufio.NewReader(ours)}
		c.say("A new 0 30")
		_ = ours.Close()
		time.Sleep(halfClosedFor + 2*time.Second)
		if held := n.Status().Held; held != 1 {
			t.Errorf("%d locks are held, want only the old one", held)
		}
	})
}

func TestReaderThatWaitsForTheDiskDoesNotHoldUpTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, c := holderOfAStoringNode(t)
		disk := make(chan struct{})
		defer close(disk)
		n.cfg.Cluster.Write = func() { <-disk }
		c.say("R old 1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := n.Shutdown(ctx)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the stop ended with %v", err)
		}
	})
}

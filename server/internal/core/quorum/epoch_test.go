package quorum

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stile-lock/stile/server/internal/core/replication"
)

func (n *singleNode) wantEpochsUsed(want ...uint32) {
	n.t.Helper()
	if !slices.Equal(n.used, want) {
		n.t.Fatalf("the tokens are of the epochs %v, want %v", n.used, want)
	}
}

// wantNextEpoch reports that the tokens run out, and returns the request that follows. The test must answer it.
func (n *singleNode) wantNextEpoch() epochRequest {
	n.t.Helper()
	n.holdsEpochs = true
	n.epochRequests = nil
	n.member.WantEpoch(n.now)
	return n.onlyEpochRequest()
}

// onlyEpochRequest returns the one request since the last call.
func (n *singleNode) onlyEpochRequest() epochRequest {
	n.t.Helper()
	requests := n.epochRequests
	if len(requests) != 1 {
		n.t.Fatalf("%d requests for an epoch, want one", len(requests))
	}
	n.epochRequests = nil
	return requests[0]
}

// The log has each epoch that was used, so tokens rise even if the epoch file is behind and no peer knows better.
func TestTokensRiseAboveTheEpochsInTheLog(t *testing.T) {
	n := newSingleNode(t)
	n.start(replication.Epoch{N: 100})
	n.member.WantEpoch(n.now)
	n.run(time.Second)
	n.start(replication.Epoch{})
	n.wantEpochsUsed(101, 102, 103)
}

func TestOneEpochIsStoredAtATime(t *testing.T) {
	n := activeNode(t)
	first := n.wantNextEpoch()
	n.member.WantEpoch(n.now)
	if len(n.epochRequests) > 0 {
		t.Fatal("the node asks for a second epoch while the first one is being stored")
	}
	n.answerEpoch(first, nil)
	second := n.wantNextEpoch()
	n.answerEpoch(first, errors.New("this answer is not for the second request"))
	if n.member.Status().CannotPersist {
		t.Error("the node takes the answer to another request")
	}
	n.answerEpoch(second, nil)
	n.wantEpochsUsed(1, 2, 3)
}

// A node that does not serve takes its epoch when it has the table.
func TestOnlyAnActiveNodeRunsOutOfTokens(t *testing.T) {
	n := newSingleNode(t)
	n.member = New(Config{Peers: threeNodes, Heartbeat: testHeartbeat, FailureTimeout: time.Second}, n, n, n.stored(), n.now)
	n.member.WantEpoch(n.now)
	if len(n.epochRequests) > 0 {
		t.Error("a node without a cluster stores an epoch")
	}
}

// Tokens of that epoch would be lower than those of another node.
func TestOvertakenEpochIsNotUsed(t *testing.T) {
	n := activeNode(t)
	request := n.wantNextEpoch()
	n.member.epochs.learn(replication.Epoch{N: 50, Node: 1}) // as from a heartbeat
	n.answerEpoch(request, nil)
	n.answerEpoch(n.wantNextEpoch(), nil)
	n.wantEpochsUsed(1, 51)
}

// A disk that fails is tried once a second, and the log has one line for each time of trouble.
func TestFailedEpochIsRetriedAfterAPause(t *testing.T) {
	n := activeNode(t)
	errDisk := errors.New("input/output error")
	for range 2 {
		n.logged = nil
		request := n.wantNextEpoch()
		for range 3 {
			n.now += testHeartbeat // the write takes that long
			n.answerEpoch(request, errDisk)
			n.run(time.Second - testHeartbeat)
			if len(n.epochRequests) > 0 {
				t.Fatal("the node tries again within a second")
			}
			n.run(testHeartbeat)
			request = n.onlyEpochRequest()
		}
		n.answerEpoch(request, nil)
		if want := []string{"an epoch can't be stored"}; !slices.Equal(n.logged, want) {
			t.Errorf("the node has logged %q, want %q", n.logged, want)
		}
	}
	n.wantEpochsUsed(1, 2, 3)
}

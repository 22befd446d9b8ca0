package cluster

import (
	"strconv"
	"strings"
)

// electionWait is why a node that follows no active node does not become active. It only goes into the status.
type electionWait struct {
	text string // with %d for its id if it concerns another node; empty if there is no wait
	node uint8
}

// The waits of an election, in its order.
const (
	waitForStopping    = "node %d is active, and is stopping"
	waitForMismatch    = "node %d may be active, and its list of peers is incompatible"
	waitForSilent      = "node %d has neither answered nor timed out"
	waitAtStart        = "this node has no current lock table, and waits for node %d, which may be active"
	waitForAbsent      = "this node may lack confirmed locks, and waits for node %d, which may have them"
	waitForAnswer      = "node %d has not told its current state yet"
	waitForWitness     = "this node has no link to the active node %d, but another node has"
	waitForTurn        = "node %d is next in line"
	waitForChanges     = "this node first fetches the changes that it lacks from node %d"
	waitForOtherDonor  = "this node looks for another node that has the changes that it lacks"
	waitAfterTakeovers = "this node reaches no peer, and waits longer because its last takeovers were needless"
	waitForEpoch       = "this node must first store a new epoch on its disk"
)

func (w electionWait) String() string {
	return strings.Replace(w.text, "%d", strconv.Itoa(int(w.node)), 1)
}

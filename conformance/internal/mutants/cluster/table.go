package cluster

import (
	_ "embed"

	"github.com/stile-lock/stile/conformance/internal/mutants"
	"github.com/stile-lock/stile/conformance/internal/mutants/internal/record"
)

//go:embed fails.txt
var recorded string

func init() {
	for i, m := range Mutants {
		Mutants[i].Fails, Mutants[i].Sometimes = record.Complete(recorded, m.Name, m.Fails, m.Sometimes)
	}
}

// Mutants lists the wrong nodes. Each names the scenario that was made for its rule.
var Mutants = []mutants.Mutant{
	// The history takes longest, so its mutants start first.
	{Name: waiterNotCopied, Clause: "12.6", Fails: []string{"N-12.6-history"}},
	{Name: mergeUndoesKeeps, Clause: "12.6", Fails: []string{"N-12.6-history"}},
	{Name: restartedNotCopied, Clause: "12.6", Fails: []string{"N-12.6-history"}},
	{Name: keepsAfterHandoff, Clause: "12.1", Fails: []string{"N-12.6-history"}},
	{Name: emptyNodeElected, Clause: "12.6", Fails: []string{"N-12.6-history"}},

	{Name: lowerAfterFailover, Clause: "8.1", Fails: []string{"N-8.1-failover"}},
	{Name: tokenTwice, Clause: "8.1", Fails: []string{"N-8.1-failover"}},
	{Name: lowerAfterRestart, Clause: "8.1", Fails: []string{"N-8.1-all-restarted"}},
	{Name: belowTheOtherSide, Clause: "8.1", Fails: []string{"N-8.1-healed"}},
	{Name: noFailover, Clause: "12.1", Fails: []string{"N-12.1-killed"}},
	{Name: slowFailover, Clause: "12.1", Fails: []string{"N-12.1-silent"}},
	{Name: anotherOrder, Clause: "12.1", Fails: []string{"N-12.1-promotion-order"}},
	{Name: lowestFirst, Clause: "12.1", Fails: []string{"N-12.1-start-order"}},
	{Name: noTakeBack, Clause: "12.1", Fails: []string{"N-12.1-take-back"}},
	{Name: standbyGrants, Clause: "12.1", Fails: []string{"N-12.1-start"}},
	{Name: redirectsFirst, Clause: "12.1", Fails: []string{"N-12.1-first-redirect"}},
	{Name: diesOfCtrlC, Clause: "12.1", Fails: []string{"N-12.1-ctrl-c"}},
	{Name: needsOddCount, Clause: "12.1", Fails: []string{"N-12.1-two-nodes"}},
	{Name: noActiveInHandoff, Clause: "12.1", Fails: []string{"N-12.1-work-goes-on"}},
	{Name: noWitness, Clause: "12.1", Fails: []string{"N-12.1-partial-partition"}},
	{Name: namesItself, Clause: "12.2", Fails: []string{"N-12.2-never-itself"}},
	{Name: namesTheFirst, Clause: "12.2", Fails: []string{"N-12.2-follows"}},
	{Name: releaseMisled, Clause: "12.2", Fails: []string{"N-12.2-names-the-active"}},
	{Name: keepRefused, Clause: "12.2", Fails: []string{"N-12.2-keep"}},
	{Name: cancelSwallowed, Clause: "12.2", Fails: []string{"N-12.2-nonce"}},
	{Name: actsAndRedirects, Clause: "12.2", Fails: []string{"N-12.2-no-effect"}},
	{Name: noPing, Clause: "12.3", Fails: []string{"N-12.3-ping"}},
	{Name: helloOfTheActive, Clause: "12.3", Fails: []string{"N-12.3-hello"}},
	{Name: malformedMoved, Clause: "12.3", Fails: []string{"N-12.3-malformed"}},
	{Name: noActiveAtStart, Clause: "12.3", Fails: []string{"N-12.3-starting"}},
	{Name: lateWhileHeld, Clause: "12.3", Fails: []string{"N-12.3-limit"}},
	{Name: waitersNotTold, Clause: "12.3", Fails: []string{"N-12.3-waiters-too"}},
	{Name: stopsSilently, Clause: "12.3", Fails: []string{"N-12.3-stopping-alone"}},
	{Name: noncesForgotten, Clause: "12.4", Fails: []string{"N-12.4-places"}},
	{Name: leaseRenewed, Clause: "12.4", Fails: []string{"N-12.4-lease"}},
	{Name: defaultShortens, Clause: "7.1", Fails: []string{"N-7.1-default-keep"}},
	{Name: wokenServes, Clause: "12.5", Fails: []string{"N-12.5-woken"}},
	{Name: noReplication, Clause: "12.6", Fails: []string{"N-12.6-replicated"}},
	{Name: neverStepsDown, Clause: "12.6", Fails: []string{"N-12.6-step-down"}},
	{Name: higherStepsDown, Clause: "12.6", Fails: []string{"N-12.6-lower-steps-down"}},
	{Name: waitersStranded, Clause: "12.3", Fails: []string{"N-12.6-waiters-told"}},
	{Name: valuesForgotten, Clause: "12.4", Fails: []string{"N-12.4-values"}},
	{Name: watchersNotTold, Clause: "12.3", Fails: []string{"N-12.3-watchers-too"}},
	{Name: needsNoMajority, Clause: "12.7", Fails: []string{"N-12.7-partition"}},
	{Name: lowerTokenStays, Clause: "12.6", Fails: []string{"N-12.6-greater-token"}},
}

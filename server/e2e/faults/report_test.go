//go:build linux

package faults

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// findingMark begins the line of each finding.
const findingMark = "FINDING: "

// shownOfARule is how many findings of one rule are printed. The file findings.log has all.
const shownOfARule = 3

// report judges the run, and fails the test if there is a finding.
func (r *run) report() {
	r.endRound()
	stalls := r.stalls.stop()
	logs := r.Logs()
	r.write(r.t, "nodes.log", logs)
	r.recordLogs(logs)
	verdict := r.record.Judge()
	r.note("judged %s; the machine stalled %d times", r.record.Summary(), stalls)

	counts := map[string]int{}
	var allowed strings.Builder
	for _, f := range verdict.Allowed {
		counts[fmt.Sprintf("allowed (%s): %s", f.Cause, f.Rule)]++
		fmt.Fprintf(&allowed, "%s: %v [in the round %s]\n", f.Cause, f, r.rounds[r.roundAt(f.To)].fault)
	}
	r.write(r.t, "allowed.log", allowed.String())
	var all strings.Builder
	for _, f := range verdict.Findings {
		text := fmt.Sprintf("%v [in the round %s]\n", f, r.rounds[r.roundAt(f.To)].fault)
		all.WriteString(text)
		r.t.Fail()
		kind := "findings: " + string(f.Rule)
		counts[kind]++
		if counts[kind] <= shownOfARule {
			fmt.Print(findingMark, text)
		}
	}
	r.write(r.t, "findings.log", all.String())
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		fmt.Printf("%6d %s\n", counts[kind], kind)
	}
}

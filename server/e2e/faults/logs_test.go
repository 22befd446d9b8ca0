//go:build linux

package faults

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// logPrecision is what a log cuts off the time of a line.
const logPrecision = time.Millisecond

// recordLogs learns from the nodes' logs who was active when, whether or not the test has planned that. On a busy
// machine a node can take over at any time, and without a quorum that may lose locks.
func (r *run) recordLogs(logs string) {
	for _, bad := range []string{"panic:", "fatal error:", "DATA RACE"} {
		_, rest, found := strings.Cut(logs, bad)
		if found {
			r.record.Report(judge.NodeFailed, "", r.began, "a node wrote %s%.2000s", bad, rest)
		}
	}
	for _, process := range strings.Split(logs, "== node ")[1:] {
		const flood = 4000 // lines; package rig keeps 5,000
		if strings.Count(process, "\n") > flood {
			r.record.Report(judge.NodeFailed, "", r.began, "node %.1s wrote more than %d lines, at last: %s", process, flood, lastLine(process))
		}
		r.recordProcess(process)
	}
}

func lastLine(log string) string {
	_, last, _ := strings.Cut(log[strings.LastIndex(log, "\ntime=")+1:], " ")
	return fmt.Sprintf("%.200s", strings.TrimSpace(last))
}

// logLine is a line of a node's log.
type logLine struct {
	at   time.Time
	text string
}

func (l logLine) says(text string) bool { return strings.Contains(l.text, text) }

// node returns the node that an attribute names, or 0 if the line has no such attribute.
func (l logLine) node(attribute string) int {
	_, rest, _ := strings.Cut(l.text, " "+attribute+"=")
	value, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	id, err := strconv.Atoi(value)
	if err != nil {
		return 0
	}
	return id + 1 // the nodes count from 0
}

// recordProcess reads the log of one process, which begins with the id of its node.
func (r *run) recordProcess(log string) {
	id, _, _ := strings.Cut(log, ",")
	node, err := strconv.Atoi(id)
	ok(r.t, err)
	var lines []logLine
	for text := range strings.Lines(log) {
		stamp, _, _ := strings.Cut(strings.TrimPrefix(text, "time="), " ")
		at, err := time.Parse(time.RFC3339, stamp)
		if err == nil {
			lines = append(lines, logLine{at, text})
		}
	}
	r.recordTerms(node, lines)
	r.recordMerges(lines)
	for _, line := range lines {
		r.recordUnplanned(line)
		switch {
		case line.says("standby no longer in sync"):
			r.logged(judge.OutOfSync, line, line, line.node("peer"))
		case line.says("no standby in sync"): // a node limits the rate of its lines about one peer, but never of this line
			r.logged(judge.OutOfSync, line, line, r.except(node)...)
		}
	}
}

// logged records an event that has lasted from one line to another.
func (r *run) logged(event judge.Event, first, last logLine, nodes ...int) {
	r.record.AddWindow(judge.Window{Event: event, From: first.at, To: last.at.Add(logPrecision), Nodes: nodes})
}

const electedReason = "no other node was active"

func (r *run) recordTerms(node int, lines []logLine) {
	var term *judge.Term
	for _, line := range lines {
		switch {
		case line.says(`"this node is active"`):
			r.logged(judge.RoleChange, line, line)
			term = &judge.Term{Node: node, From: line.at, Elected: line.says(electedReason)}
		case line.says(`"this node is no longer active"`):
			r.logged(judge.RoleChange, line, line)
			if term != nil {
				term.To = line.at.Add(logPrecision)
				term.Successor = line.node("successor")
				r.record.AddTerm(*term)
			}
			term = nil
		}
	}
	if term != nil {
		r.record.AddTerm(*term)
	}
}

func (r *run) recordMerges(lines []logLine) {
	var began logLine
	for _, line := range lines {
		ends := line.says(`msg="merged `) || line.says("merge interrupted")
		switch {
		case line.says("merging its lock table"):
			began = line
		case ends && !began.at.IsZero():
			r.logged(judge.Merge, began, line)
			began = logLine{}
		}
	}
}

// recordUnplanned notes a takeover or a merge that no fault explains. Two nodes may then record the end of one grant.
func (r *run) recordUnplanned(line logLine) {
	merges := line.says("another node is active too")
	elected := line.says(electedReason)
	i := r.roundAt(line.at)
	round := r.rounds[i]
	afterCrash := !round.firstCrash.IsZero() && !line.at.Before(round.firstCrash.Truncate(logPrecision))
	planned := round.splits || elected && (i == 0 || afterCrash)
	if r.Mode == judge.Quorum || planned || !merges && !elected {
		return
	}
	// The two active nodes have met by the end of the next round at the latest.
	r.note("unplanned: %s", strings.TrimSpace(line.text))
	to := r.rounds[min(i+1, len(r.rounds)-1)].to
	r.record.AddWindow(judge.Window{Event: judge.Unreplicated, From: round.from.Add(-2 * failureTimeout), To: to, Nodes: r.ids()})
}

// roundAt returns the index of the round that a time belongs to.
func (r *run) roundAt(at time.Time) (index int) {
	for i, round := range r.rounds {
		if !round.from.After(at) {
			index = i
		}
	}
	return index
}

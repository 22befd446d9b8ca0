package judge

import (
	"slices"
	"time"
)

// Term is the time in which one node was active, as its log tells it.
type Term struct {
	Node      int
	From, To  time.Time // To is zero if the node was active until its process ended
	Successor int       // the node that got the role in a handoff, or 0
	Elected   bool      // the node took the role, and did not get it in a handoff
}

// AddTerm records that a node was active.
func (r *Record) AddTerm(t Term) { add(r, &r.terms, t) }

// never is later than every run.
var never = time.Now().AddDate(1, 0, 0)

// closeTerms ends each open term with the process of its node.
func (r *Record) closeTerms() {
	for i := range r.terms {
		term := &r.terms[i]
		if term.To.IsZero() {
			term.To = r.endOfProcess(term.Node, term.From)
		}
	}
}

// endOfProcess returns until when the process that a node had at some time may have served. The test notices a crash
// later than the standbys do, so a crash counts from its signal. Otherwise each crash would look like split brain.
func (r *Record) endOfProcess(node int, running time.Time) time.Time {
	end := never
	for _, w := range r.windowsOf(Crash | Stop) {
		if !w.has(node) || w.To.Before(running) {
			continue
		}
		if w.Event&Crash != 0 {
			end = earlier(end, later(w.From, running))
		} else {
			end = earlier(end, w.To)
		}
	}
	return end
}

// findSplits adds a Split for each two terms that overlap. It ends when one of the two nodes steps down, which that
// node does only after the other node has merged its changes.
func (r *Record) findSplits() {
	if r.Mode == Quorum {
		return
	}
	slices.SortFunc(r.terms, func(a, b Term) int { return a.From.Compare(b.From) })
	for i, second := range r.terms {
		for _, first := range r.terms[:i] {
			both := first.span().within(second.span())
			// The successor of a handoff may write its line first.
			handoff := first.Successor == second.Node && second.To.After(first.To)
			if both.length() > 0 && !handoff {
				r.windows = append(r.windows, Window{Event: Split, From: both.From, To: both.To, Nodes: []int{first.Node, second.Node}})
			}
		}
	}
}

func (t Term) span() Span { return Span{t.From, t.To} }

// wasActive reports whether one of the nodes was active at some moment of a span.
func (r *Record) wasActive(nodes []int, during Span) bool {
	return slices.ContainsFunc(r.terms, func(t Term) bool { return slices.Contains(nodes, t.Node) && t.span().overlaps(during) })
}

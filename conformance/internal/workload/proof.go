package workload

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/internal/history"
)

// mostShown limits the further calls of a proof. Only the lock that the renewers renew all the time has more.
const mostShown = 200

// proof shows calls like a transcript, and marks them. Between them it shows all other requests for their keys, and what
// was done to the nodes.
func (l *Workload) proof(proving []*history.Call) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	from, to := history.Never, time.Duration(0)
	keys := map[string]bool{}
	var events []event
	for _, c := range proving {
		from, to = min(from, c.Sent), max(to, min(c.Ended, l.w.Now()))
		keys[c.Key] = true
		events = append(events, l.linesOf(c, "*")...)
	}
	others := slices.DeleteFunc(slices.Clone(l.calls), func(c *history.Call) bool {
		isProving := slices.ContainsFunc(proving, func(p *history.Call) bool { return p.Number == c.Number })
		return isProving || !keys[c.Key] || c.Ended < from || c.Sent > to
	})
	leftOut := max(len(others)-mostShown, 0)
	for _, c := range others[leftOut:] {
		events = append(events, l.linesOf(c, " ")...)
	}
	for _, e := range l.events {
		if e.at >= from && e.at <= to {
			events = append(events, event{e.at, "  " + e.text})
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, "\n    %7.3f s %s", e.at.Seconds(), e.text)
	}
	b.WriteString("\n    The lines with * prove it.")
	if leftOut > 0 {
		fmt.Fprintf(&b, " The first %d other requests are left out.", leftOut)
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		fmt.Fprintf(&b, " The whole key is %+q.", key)
	}
	return b.String()
}

// extent ends the proof of a finding. It tells the loss of one lock from the loss of a table.
func (l *Workload) extent(f *history.Finding) string {
	text := fmt.Sprintf("\n    The history breaks a rule for %d of its %d keys. %s", f.Affected, f.Keys, l.Advice)
	return strings.TrimSuffix(text, " ")
}

// linesOf returns the request of a call, and its answer or the end of its connection.
func (l *Workload) linesOf(c *history.Call, mark string) []event {
	where := fmt.Sprintf("%s connection %d to %s", mark, c.Connection, l.Nodes[c.Node].Name)
	events := []event{{c.Sent, where + " > " + shown(c.Key, string(c.Line()))}}
	switch {
	case c.Answer.Op != 0:
		events = append(events, event{c.Ended, where + " < " + shown(c.Key, c.Answer.Line)})
	case c.Ended != history.Never:
		events = append(events, event{c.Ended, where + " ends"})
	}
	return events
}

// shown shortens the key of a line to its name, and escapes the bytes that are not ASCII.
func shown(key, line string) string {
	name, _, _ := strings.Cut(key, drawnAfter)
	line = strings.Replace(strings.TrimSuffix(line, "\n"), key, name, 1)
	quoted := strconv.QuoteToASCII(line)
	return quoted[1 : len(quoted)-1]
}

package overlap

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/stile-lock/stile/conformance/report"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/protocol"
)

// mostShown is how many lines of a proof are shown.
const mostShown = 200

// Proof shows what happened to the key, from the call for the lock until the finding.
func (f *Finding) Proof(events []report.Event) string {
	return About(f.Key, events[f.first-1:f.last])
}

// About shows the lines of a client's transcript that concern one key, and the notes on the connections that they took.
// Of the questions for a count, it shows only the last.
func About(key string, events []report.Event) string {
	s := selection{key: key, commands: map[int]bool{}, conns: map[string]bool{}}
	var lines []string
	for _, e := range events {
		if s.concerns(e, events[len(events)-1]) {
			lines = append(lines, fmt.Sprintf("\n    %7.3f %s%s %s", e.At.Seconds(), e.Conn, e.Kind, e.Text))
		}
	}
	leftOut := max(len(lines)-mostShown, 0)
	text := strings.Join(lines[leftOut:], "")
	if leftOut > 0 {
		text += fmt.Sprintf("\n    The first %d lines are left out.", leftOut)
	}
	return text
}

// selection follows a key through a transcript.
type selection struct {
	key      string
	commands map[int]bool
	conns    map[string]bool
}

func (s selection) concerns(e, last report.Event) bool {
	switch {
	case e.Kind == report.Note:
		return s.conns[e.Conn]
	case isOfServer(e):
		isOfKey := keyOf(e) == s.key
		s.conns[e.Conn] = s.conns[e.Conn] || isOfKey
		return isOfKey
	}
	line := parsed(e)
	if e.Kind == report.Received {
		return s.commands[line.ID] || s.commands[line.Lock]
	}
	namesKey := line.Key != nil && *line.Key == s.key || slices.Contains(line.Keys, s.key)
	isEarlierQuestion := line.Do == "lock" && line.ID != parsed(last).ID
	s.commands[line.ID] = (namesKey || s.commands[line.Lock] || s.commands[line.Call]) && !isEarlierQuestion
	return s.commands[line.ID]
}

// parsed reads the fields that a command and a reply have in common. Any other line has none of them.
func parsed(e report.Event) (line testee.Request) {
	_ = json.Unmarshal([]byte(e.Text), &line)
	return line
}

func keyOf(e report.Event) string {
	if e.Kind == report.Received {
		var r protocol.Request
		_ = protocol.ParseRequest([]byte(e.Text), &r)
		return string(r.Key)
	}
	var a protocol.Answer
	_ = protocol.ParseAnswer([]byte(e.Text), &a)
	return string(a.Key)
}

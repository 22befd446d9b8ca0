package suite

import (
	"bufio"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/stile-lock/stile/conformance/report"
)

// Ledger lists known failures, one per line: an id or a pattern (see path.Match),
// then # and a part of the failure's text:
//
//	S-6.2-fifo             # expected 2 to be granted door
//	S-5.2-refused/no-*     # seen nothing for …
//
// In the text, … matches anything. Empty lines and lines that begin with # are ignored.
type Ledger struct {
	entries []entry
}

type entry struct {
	where, pattern, text string
}

// mostMatches limits the scenarios that one pattern may match, so that it can't
// hide new failures.
const mostMatches = 20

// ParseLedger reads a ledger. name appears in errors.
func ParseLedger(in io.Reader, name string) (*Ledger, error) {
	l := &Ledger{}
	lines := bufio.NewScanner(in)
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || line[0] == '#' {
			continue
		}
		pattern, text, _ := strings.Cut(line, "#")
		e := entry{fmt.Sprintf("%s:%d", name, n), strings.TrimSpace(pattern), strings.TrimSpace(text)}
		if e.text == "" {
			return nil, fmt.Errorf("%s: %q needs # and a part of its failure's text", e.where, line)
		}
		if _, err := path.Match(e.pattern, ""); err != nil {
			return nil, fmt.Errorf("%s: %q: %w", e.where, e.pattern, err)
		}
		l.entries = append(l.entries, e)
	}
	return l, lines.Err()
}

func (e entry) matches(id string) bool {
	ok, _ := path.Match(e.pattern, id) // ParseLedger has validated the pattern
	return ok
}

// Check returns an error if a pattern matches too many scenarios.
func (l *Ledger) Check(all []*Scenario) error {
	for _, e := range l.entries {
		n := 0
		for _, s := range all {
			if e.matches(s.ID) {
				n++
			}
		}
		if n > mostMatches {
			return fmt.Errorf("%s: %s matches %d scenarios, more than %d", e.where, e.pattern, n, mostMatches)
		}
	}
	return nil
}

// unknown returns a warning for each pattern that matches no scenario. It is no error, because
// the list may be for another version of the suite.
func (l *Ledger) unknown(all []*Scenario) (warnings []string) {
	for _, e := range l.entries {
		if !slices.ContainsFunc(all, func(s *Scenario) bool { return e.matches(s.ID) }) {
			warnings = append(warnings, fmt.Sprintf("%s: %s matches no scenario of suite %s; correct it, or take it off the list", e.where, e.pattern, CurrentVersion()))
		}
	}
	return warnings
}

// Apply turns listed failures into known ones, and complains about listed
// scenarios that passed or failed in another way. Nothing excuses a scenario
// that could not be judged.
func (l *Ledger) Apply(run *report.Run) {
	for _, s := range run.Scenarios {
		for _, e := range l.entries {
			if !e.matches(s.ID) {
				continue
			}
			switch {
			case s.Outcome == report.Passed:
				run.Ledger = append(run.Ledger, fmt.Sprintf("%s: %s passed; take it off the list", e.where, s.ID))
			case s.Outcome == report.Failed && fits(oneLine(s.Failure), e.text):
				s.Outcome = report.KnownFailure
			case s.Outcome == report.Failed:
				run.Ledger = append(run.Ledger, fmt.Sprintf("%s: %s failed in another way: %s", e.where, s.ID, oneLine(s.Failure)))
			}
			break
		}
	}
}

// oneLine formats a failure as in a ledger.
func oneLine(f *report.Failure) string { return strings.Join(strings.Fields(f.Error()), " ") }

// fits reports whether the text has all parts of the pattern, in order.
func fits(text, pattern string) bool {
	for _, part := range strings.Split(pattern, "…") {
		i := strings.Index(text, strings.TrimSpace(part))
		if i < 0 {
			return false
		}
		text = text[i+len(strings.TrimSpace(part)):]
	}
	return true
}

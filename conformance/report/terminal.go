package report

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Terminal prints a run as it goes.
type Terminal struct {
	w       io.Writer
	verbose bool
	prose   bool // the scenarios are for people: print each as it passes
	rule    string
	mu      sync.Mutex
	total   int
	done    int
	dots    int
}

func NewTerminal(w io.Writer, verbose bool) *Terminal { return &Terminal{w: w, verbose: verbose} }

// Begin prints what is about to be judged.
func (t *Terminal) Begin(run *Run) {
	t.total, t.prose = len(run.Scenarios), run.Half == "basic"
	fmt.Fprintf(t.w, "%s: %s\n", run.Title, run.Target.Name)
	if run.Target.Software != "" {
		fmt.Fprintf(t.w, "software: %s\n", Printable(run.Target.Software))
	}
	if run.Target.Hello != "" {
		fmt.Fprintf(t.w, "hello: %s\n", Printable(run.Target.Hello))
	}
	if run.Target.Note != "" {
		fmt.Fprintf(t.w, "note: %s\n", Printable(run.Target.Note))
	}
	fmt.Fprintf(t.w, "profiles: %s; %d scenarios; suite %s; --seed %d\n\n", strings.Join(run.Profiles, ","), t.total, run.Suite, run.Seed)
}

// Done prints a scenario's outcome: a dot if it passed.
func (t *Terminal) Done(s *Scenario) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done++
	if s.Outcome == NotJudged && s.Reason == GaveUp {
		return // a reader wants to see what has failed
	}
	if s.Outcome == Passed && !t.verbose && t.prose {
		t.tell(s)
		return
	}
	if s.Outcome == Passed && !t.verbose {
		fmt.Fprint(t.w, ".")
		if t.dots++; t.dots == 60 {
			t.newline()
		}
		return
	}
	if t.dots > 0 {
		t.newline()
	}
	fmt.Fprintf(t.w, "%-10s %s  %s", label(s), s.ID, s.Name)
	if t.verbose {
		fmt.Fprintf(t.w, "  (%.2f s)", s.Took.Seconds())
	}
	fmt.Fprintln(t.w)
	const by = "           "
	if s.Outcome != Passed {
		fmt.Fprintln(t.w, by+"rule "+s.Rule)
		for _, st := range s.Steps {
			if st.Outcome == "failed" {
				fmt.Fprintf(t.w, "%sat   %s %s (%s:%d)\n", by, st.Keyword, st.Text, s.File, st.Line)
			}
		}
	}
	if text := why(s); text != "" {
		fmt.Fprintln(t.w, indent(text, by))
	}
	if !t.verbose {
		return
	}
	for _, a := range s.Attempts {
		fmt.Fprintln(t.w, indent("an earlier attempt: "+Printable(a), by))
	}
	for _, p := range parts(s) {
		fmt.Fprintf(t.w, "    %s %s\n", p.Keyword, p.Text)
		for _, e := range p.Events {
			fmt.Fprintln(t.w, "      "+s.entry(e))
		}
	}
}

// tell prints a scenario that passed as its feature file has it.
func (t *Terminal) tell(s *Scenario) {
	if s.Rule != t.rule {
		t.rule = s.Rule
		fmt.Fprintf(t.w, "%s\n\n", s.Rule)
	}
	fmt.Fprintf(t.w, "  ✓ %s  (%.1f s)\n", s.Name, s.Took.Seconds())
	for _, st := range s.Steps {
		if !st.Background {
			fmt.Fprintf(t.w, "      %5s %s\n", st.Keyword, st.Text)
		}
	}
	fmt.Fprintln(t.w)
}

func (t *Terminal) newline() {
	fmt.Fprintf(t.w, " %d/%d\n", t.done, t.total)
	t.dots = 0
}

// End prints the sums and the verdict.
func (t *Terminal) End(run *Run) {
	if t.dots > 0 {
		t.newline()
	}
	fmt.Fprintln(t.w)
	certificate := NewCertificate(run)
	sums := slices.Clone(certificate.Profiles)
	for _, name := range run.Profiles {
		if !canCertify(run.Half, name) {
			part := sum(name, certificate.Results)
			part.Passed = false
			sums = append(sums, part)
		}
	}
	for _, p := range sums {
		word := "not passed"
		switch {
		case p.Passed:
			word = "passed"
		case !run.Complete && p.Must == (Counts{}) && p.Should == (Counts{}):
			continue
		case !run.Complete || !canCertify(run.Half, p.Name):
			word = "in part"
		}
		fmt.Fprintf(t.w, "%-8s %-10s  must: %s", p.Name, word, p.Must)
		if p.Should != (Counts{}) {
			fmt.Fprintf(t.w, "; should: %s", p.Should)
		}
		fmt.Fprintln(t.w)
	}
	for _, line := range notRun(run) {
		fmt.Fprintln(t.w, line)
	}
	if run.Complete && run.Half == "cluster" {
		fmt.Fprintln(t.w, "To certify core and the other profiles of a single server, run the suite with --addr and the address of the active node.")
	}
	if !run.Complete {
		fmt.Fprintf(t.w, "Only %s was run: this certifies no profile.\n", run.Selected)
	}
	if run.GaveUp {
		fmt.Fprintln(t.w, "Nearly all scenarios failed, so the run ended early. Begin with the failure of the lowest clause; with --tags @core the run continues.")
	}
	for _, w := range run.Warnings {
		fmt.Fprintln(t.w, "warning:", Printable(w))
	}
	for _, l := range run.Ledger {
		fmt.Fprintln(t.w, "known failures:", Printable(l))
	}
	if n := run.Count(KnownFailure); n > 0 {
		fmt.Fprintf(t.w, "%d failed as the list of known failures says.\n", n)
	}
	if failed := run.failed(); !t.verbose && len(failed) > 0 {
		fmt.Fprintf(t.w, "\nfailed: %s\n", strings.Join(failed, ","))
	}
	if note := certificate.SafetyNote(); note != "" {
		fmt.Fprintf(t.w, "\n%s\n", note)
	}
	if len(certificate.CheckByHand) > 0 {
		fmt.Fprintf(t.w, "The suite can't test the following, so check these by hand:\n  - %s\n", strings.Join(certificate.CheckByHand, "\n  - "))
	}
	verdict := run.Verdict().String()
	if n := run.Count(KnownFailure); n > 0 && run.Verdict() == Conformant {
		verdict = "as expected: not conformant, as the list of known failures says"
	}
	if !run.Complete {
		verdict = "what was run: " + verdict
	}
	fmt.Fprintf(t.w, "\n%s, in %v\n", verdict, run.Took.Round(100*time.Millisecond))
}

// failed returns the ids of the failed @must scenarios.
func (r *Run) failed() (ids []string) {
	for _, s := range r.Scenarios {
		if s.Must && s.Outcome == Failed {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// notRun says what a run did not try, and why: a reader must not take it for
// passed.
func notRun(run *Run) (list []string) {
	total := 0
	for _, p := range slices.Sorted(maps.Keys(run.NotTried)) {
		list = append(list, fmt.Sprintf("  %d of the profile %s, which is not judged", run.NotTried[p], p))
		total += run.NotTried[p]
	}
	why := map[string][]string{}
	for id, reason := range run.LeftOut {
		why[reason] = append(why[reason], id)
	}
	for _, reason := range slices.Sorted(maps.Keys(why)) {
		slices.Sort(why[reason])
		list = append(list, fmt.Sprintf("  %d: %s: %s", len(why[reason]), reason, strings.Join(why[reason], ",")))
		total += len(why[reason])
	}
	if total > 0 {
		list = slices.Insert(list, 0, fmt.Sprintf("%d scenarios were left out:", total))
	}
	return list
}

func (c Counts) String() string {
	text := fmt.Sprintf("%d passed", c.Passed)
	if c.Failed > 0 {
		text += fmt.Sprintf(", %d failed", c.Failed)
	}
	if c.NotJudged > 0 {
		text += fmt.Sprintf(", %d not judged", c.NotJudged)
	}
	return text
}

// label is the outcome in a word; failed advice is not called a failure.
func label(s *Scenario) string {
	if s.Outcome == Failed && !s.Must {
		return "advice"
	}
	return string(s.Outcome)
}

func why(s *Scenario) string {
	text := s.Reason
	if s.Failure != nil {
		text = s.Failure.Error()
	}
	return Printable(text)
}

func indent(text, by string) string {
	return by + strings.ReplaceAll(text, "\n", "\n"+by)
}

// Printable escapes control characters and invalid UTF-8 in text from a target.
func Printable(text string) string {
	var b strings.Builder
	for i, r := range text {
		switch {
		case r == '\n':
			b.WriteRune(r)
		case r < 0x20 || r >= 0x7F && r < 0xA0:
			fmt.Fprintf(&b, `\x%02x`, r)
		case r == 0xFFFD && !strings.HasPrefix(text[i:], "\uFFFD"):
			fmt.Fprintf(&b, `\x%02x`, text[i])
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

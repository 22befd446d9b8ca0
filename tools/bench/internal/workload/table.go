package workload

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
)

// Table is the outcome of a comparison.
type Table struct {
	Rounds  int      `json:"rounds"`
	About   []string `json:"about"` // the machine and the versions
	Figures []*Row   `json:"figures"`
	Values  []*Row   `json:"values"`                 // what the figures are computed from
	Missing []string `json:"not_measured,omitempty"` // with the reasons

	// Only of [Peers].
	Versions []string `json:"versions,omitempty"` // of the other servers, the languages and their libraries
	Doubts   []string `json:"doubts,omitempty"`   // why the figures don't count
}

// Row is one number over all rounds.
type Row struct {
	Workload string    `json:"workload"`
	Name     string    `json:"name"`
	Variant  string    `json:"variant"`
	Aim      Aim       `json:"aim,omitzero"`
	Median   float64   `json:"median,omitempty"`
	Rounds   []float64 `json:"rounds"` // sorted; empty if it could not be measured
}

// Aim is a bound for a figure. The zero value is none.
type Aim struct {
	AtLeast float64 `json:"at_least,omitempty"`
	AtMost  float64 `json:"at_most,omitempty"`
}

func atLeast(x float64) Aim { return Aim{AtLeast: x} }
func atMost(x float64) Aim  { return Aim{AtMost: x} }

// judge returns two cells: the aim, and whether the value meets it.
func (a Aim) judge(value float64) string {
	verdict := map[bool]string{true: "met", false: "MISSED"}
	switch {
	case a.AtLeast != 0:
		return fmt.Sprintf("≥ %g\t%s", a.AtLeast, verdict[value >= a.AtLeast])
	case a.AtMost != 0:
		return fmt.Sprintf("≤ %g\t%s", a.AtMost, verdict[value <= a.AtMost])
	}
	return "\t"
}

// rowOf finds a row, or inserts it after the other variants of its name.
func rowOf(rows *[]*Row, workload, name, variant string, aim Aim) *Row {
	at := len(*rows)
	for i, row := range *rows {
		if row.Workload == workload && row.Name == name {
			if row.Variant == variant {
				return row
			}
			at = i + 1
		}
	}
	row := &Row{Workload: workload, Name: name, Variant: variant, Aim: aim}
	*rows = slices.Insert(*rows, at, row)
	return row
}

func (r *Row) add(value float64) {
	if math.IsNaN(value) || math.IsInf(value, 0) {
		return
	}
	r.Rounds = append(r.Rounds, value)
	slices.Sort(r.Rounds)
	n := len(r.Rounds)
	r.Median = (r.Rounds[(n-1)/2] + r.Rounds[n/2]) / 2
}

// average is the geometric mean of the rounds. Unlike with medians, the average of two systems'
// ratios is then the ratio of their averages. Rounds that are not all positive have no such mean,
// and give their median.
func (r *Row) average() float64 {
	if len(r.Rounds) == 0 {
		return math.NaN()
	}
	least := slices.Min(r.Rounds)
	if least <= 0 {
		return r.Median
	}
	// Relative to the least, so that equal rounds give exactly their value.
	var logs float64
	for _, value := range r.Rounds {
		logs += math.Log(value / least)
	}
	return least * math.Exp(logs/float64(len(r.Rounds)))
}

func (t *Table) addSample(workload, name string, s *sample) {
	add := func(variant string, value float64) {
		if !math.IsNaN(value) {
			rowOf(&t.Values, workload, name, variant, Aim{}).add(value)
		}
	}
	add("pairs/s", s.rate)
	add("processor µs", s.cpu)
	add("p50 µs", s.p50)
	add("p99 µs", s.p99)
	add("p99.99 µs", s.p9999)
	add("sent late, p99 µs", s.late)
}

func (t *Table) addMissing(what string) {
	if !slices.Contains(t.Missing, what) {
		t.Missing = append(t.Missing, what)
	}
}

// Print writes the figures beside their aims, then the averages of all values.
func (t *Table) Print(out io.Writer) {
	w := tabwriter.NewWriter(out, 10, 0, 2, ' ', 0)
	defer w.Flush()
	for _, line := range t.About {
		fmt.Fprintln(w, line)
	}
	if len(t.Versions) > 0 {
		fmt.Fprintln(w, strings.Join(t.Versions, ", "))
	}
	fmt.Fprintf(w, "Rounds: %d. Each line has the geometric mean, the range, and the aim for full size on a quiet machine.\n", t.Rounds)
	for i, row := range t.Figures {
		if startsName(t.Figures, i) {
			fmt.Fprintf(w, "\n%s: %s\n", row.Workload, row.Name)
		}
		if len(row.Rounds) == 0 {
			fmt.Fprintf(w, "  %s\tnot measured\n", row.Variant)
			continue
		}
		fmt.Fprintf(w, "  %s\t%s\t%s..%s\t%s\n", row.Variant,
			number(row.average()), number(slices.Min(row.Rounds)), number(slices.Max(row.Rounds)), row.Aim.judge(row.average()))
	}
	for i, row := range t.Values {
		if startsName(t.Values, i) {
			fmt.Fprintf(w, "\n%s: %s", row.Workload, row.Name)
		}
		fmt.Fprintf(w, "\t%s %s", row.Variant, number(row.average()))
	}
	fmt.Fprintln(w)
	for _, what := range t.Missing {
		fmt.Fprintln(w, "Not measured:", what)
	}
	for _, doubt := range t.Doubts {
		fmt.Fprintln(w, "These figures don't count:", doubt)
	}
}

func startsName(rows []*Row, i int) bool {
	return i == 0 || rows[i].Workload != rows[i-1].Workload || rows[i].Name != rows[i-1].Name
}

// number formats x with three significant digits, or as a whole number.
func number(x float64) string {
	if math.Abs(x) >= 100 {
		return fmt.Sprintf("%.0f", x)
	}
	return fmt.Sprintf("%.3g", x)
}

package documents

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A cell is a place in a table of measurements.
type cell struct{ page, row, column string }

// A quote is a measured figure that another page repeats.
type quote struct {
	page    string
	pattern string // its group is the figure
	source  cell
	unit    float64 // the figure's unit, in that of the source
	step    float64 // the figure is rounded to a multiple of this
}

const (
	performance = "docs/performance.md"
	benchmarks  = "docs/internals/benchmarks.md"
	manyCallers = "64 callers, loopback (pairs/s)"
	partition   = "the active node is cut off by a network partition"
)

var quotes = []quote{
	{"README.md", `([\d,]+) locks per second from one node`, cell{performance, "Stile", manyCallers}, 1, 1},
	{"README.md", `That is ([\d.]+) times`, cell{performance, "Go", "64 callers, loopback"}, 1, 0.1},
	{"docs/guarantees.md", `a failover takes about ([\d.]+) s`, cell{performance, partition, "sync mode"}, 1000, 0.1},
	{"docs/guarantees.md", `a failover takes about ([\d.]+) s`, cell{performance, partition, "quorum mode"}, 1000, 0.1},
	{"docs/guarantees.md", `A million locks take about ([\d.]+) s`, cell{benchmarks, "has lost the locks in a restart", "1,000,000 locks"}, 1, 1},
}

var leadingNumber = regexp.MustCompile(`^\d[\d,]*(\.\d+)?`)

func numberOf(t *testing.T, text string) float64 {
	t.Helper()
	digits := strings.ReplaceAll(leadingNumber.FindString(text), ",", "")
	number, err := strconv.ParseFloat(digits, 64)
	if err != nil {
		t.Fatalf("%q does not begin with a number", text)
	}
	return number
}

func (c cell) number(t *testing.T) float64 {
	t.Helper()
	for table := range strings.SplitSeq(read(t, c.page), "\n\n") {
		column := -1
		for line := range strings.Lines(table) {
			cells := strings.Split(strings.Trim(line, "|\n"), "|")
			for i := range cells {
				cells[i] = strings.TrimSpace(cells[i])
			}
			if column < 0 {
				column = slices.Index(cells, c.column)
			} else if cells[0] == c.row {
				return numberOf(t, cells[column])
			}
		}
	}
	t.Fatalf("%s has no table with the row %q and the column %q", c.page, c.row, c.column)
	return 0
}

// A new measurement rewrites the tables, but not the sentences that quote them.
func TestQuotedFigures(t *testing.T) {
	for _, q := range quotes {
		found := regexp.MustCompile(q.pattern).FindAllStringSubmatch(read(t, q.page), -1)
		if len(found) != 1 {
			t.Errorf("%s has /%s/ %d times, want once", q.page, q.pattern, len(found))
			continue
		}
		measured := q.source.number(t) / q.unit
		if math.Abs(numberOf(t, found[0][1])-measured) > q.step/2 {
			t.Errorf("%s says %q, but %s has %v", q.page, found[0][0], q.source.page, measured)
		}
	}
}

// People copy the README's rates, so it has none that TestQuotedFigures doesn't compare.
func TestReadmeHasNoOtherRates(t *testing.T) {
	rest := read(t, "README.md")
	for _, q := range quotes {
		rest = regexp.MustCompile(q.pattern).ReplaceAllString(rest, "")
	}
	rates := regexp.MustCompile(`\d+,\d{3}\b|[\d.]+ (locks|pairs|times|ms)\b`)
	for _, rate := range rates.FindAllString(rest, -1) {
		t.Errorf("README.md has the figure %q. Remove it, or add it to the list quotes", rate)
	}
}

// The advice on memory must leave room for what was measured.
func TestAdvisedMemorySuffices(t *testing.T) {
	advice := regexp.MustCompile(`Allow (\d+) bytes of memory for each lock`).FindStringSubmatch(read(t, "docs/configuration.md"))
	if advice == nil {
		t.Fatal("docs/configuration.md doesn't say how much memory a lock needs")
	}
	measured := cell{benchmarks, "bytes of memory per lock on the active node after 4,000,000 further pairs", "1,000,000 locks"}.number(t)
	if numberOf(t, advice[1]) < measured {
		t.Errorf("docs/configuration.md says %q, but %s has %v bytes", advice[0], benchmarks, measured)
	}
}

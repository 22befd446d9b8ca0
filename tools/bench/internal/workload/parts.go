package workload

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// Parts lists the workloads for those figures of the performance page that [Peers] don't measure.
// Each has a block of the page: a table with a row for each figure, and a column for each variant.
var Parts = []Workload{
	part("sync", "the Go client on one and on three default nodes, beside Valkey on disk", 10, besideValkeyOnDisk),
	part("ways", "one default node through HTTP and stile lock, and with a contended key, beside async mode", 3, waysToLock),
	part("sync-million", "one default node with a million locks: throughput, the longest wait, and a restart", 1, millionInSync),
	part("start", "the memory and the slowest start of one default node with a million locks, beside Valkey on disk", 3, startAndMemory),
	part("latency", "latency of the Go client at a fixed rate, in each mode", 10, latencyOfModes),
	part("outages", "a client's time without a lock when the active node is stopped, cut off or paused", 5, outages),
	part("holders", "the time until the next waiter has the lock of a holder that fails, beside PostgreSQL and etcd", 3, failingHolders),
	part("slow-disk", "quorum mode and etcd on ext4 with 1 ms per write; needs root", 5, onSlowDisk),
	part("node", "throughput and CPU time of one node in async mode, beside Valkey and an echo server", 5, oneNode),
	part("history", "the same with and without the history", 5, costOfHistory),
	part("quorum", "throughput and latency of quorum mode, beside sync mode", 3, besideSync),
	part("forward", "the extra hop through a standby's --listen-forward", 5, extraHop),
	part("http", "locks over HTTP in quorum mode, beside etcd's gateway", 3, besideGateway),
	part("accounts", "latency of one account while another floods the cluster", 3, calmAccount),
	part("memory", "bytes for a held key, also in Valkey, for a waiter and for a connection", 3, memoryOfEach),
	part("looking", "a scrape with one and with ten million locks, and stile keys", 1, looking),
	part("million", "quorum mode with a million locks: memory after use, and latency during a snapshot", 1, millionInQuorum),
	part("ten-million", "quorum mode with ten million locks: filling, a standby's restart, and a failover", 1, tenMillionInQuorum),
}

// part is a workload of at most so many rounds. Most start new servers for each load, so a load gets
// twice the time of a turn.
func part(name, help string, rounds int, measure func(*round)) Workload {
	return Workload{Name: name, Help: help, rounds: rounds, measure: watched(func(r *round) {
		longer := *r
		longer.Warmup *= 2
		longer.Duration *= 2
		measure(&longer)
	})}
}

// cell reports this round's value for a cell of the part's block. A part of one round takes minutes,
// so it shows each value at once: a later failure then does not hide it.
func (r *round) cell(row, column string, value float64) {
	r.report(row, way{name: column}, value, Aim{})
	if r.enough == 1 {
		_, _ = fmt.Fprintf(r.Progress, "  %s: %s: %s\n", column, row, number(value))
	}
}

// offPage are the figures that are printed, but not written into a block.
var offPage = []string{busyFigure, baselineRate, againstBaseline, syncAgainstBaseline, cpuAgainstValkey, plainAgainstValkey, plainCPUAgainstValkey}

// ErrNoMarks says that a page has no place for a block.
var ErrNoMarks = errors.New("lacks the marks")

// WriteBlock writes the figures of one of the [Parts] between its marks in a Markdown page.
func (w Workload) WriteBlock(file string, table *Table) error {
	content, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	text, err := replaceBlock(string(content), w.Name, "bench-page", table.block())
	if err != nil {
		return fmt.Errorf("%s %w", file, err)
	}
	return os.WriteFile(file, []byte(text), 0o666)
}

// replaceBlock replaces what a target of the Makefile has written between two marks.
func replaceBlock(text, name, target, block string) (string, error) {
	begin := "<!-- " + name + ": written by make " + target + " -->"
	const end = "<!-- end -->"
	before, rest, _ := strings.Cut(text, begin+"\n")
	_, after, found := strings.Cut(rest, end)
	if !found {
		return "", fmt.Errorf("%w %s and %s", ErrNoMarks, begin, end)
	}
	return before + begin + "\n" + block + end + after, nil
}

// block returns the figures as a Markdown table, in the order of their first report.
func (t *Table) block() string {
	var rows, columns []string
	cells := map[[2]string]string{}
	for _, figure := range t.Figures {
		if slices.Contains(offPage, figure.Name) {
			continue
		}
		rows = union(rows, []string{figure.Name})
		columns = union(columns, []string{figure.Variant})
		cells[[2]string{figure.Name, figure.Variant}] = figure.shown()
	}
	text := tableHead(append([]string{""}, columns...)...)
	for _, row := range rows {
		label, _ := cutUnit(row)
		line := []string{label}
		for _, column := range columns {
			line = append(line, cells[[2]string{row, column}])
		}
		text += tableRow(line...)
	}
	if len(t.Doubts) > 0 {
		text += "\n" + doubtLine(t.Doubts)
	}
	return text
}

// cutUnit splits a figure's name such as "latency, ms", so that the page can show the unit beside each number.
func cutUnit(name string) (label, unit string) {
	for _, unit := range []string{" µs", " ms", " s", " MiB", " %", " pairs/s"} {
		label, found := strings.CutSuffix(name, ","+unit)
		if found {
			return label, unit
		}
	}
	return name, ""
}

// shown returns the average with its unit, and the range of the rounds if they differ.
func (r *Row) shown() string {
	if len(r.Rounds) == 0 {
		return "not measured"
	}
	least := shownValue(slices.Min(r.Rounds), "")
	most := shownValue(slices.Max(r.Rounds), "")
	if least == most {
		return r.shownAverage()
	}
	return r.shownAverage() + " (" + least + "–" + most + ")"
}

func (r *Row) shownAverage() string {
	_, unit := cutUnit(r.Name)
	return shownValue(r.average(), unit)
}

func shownValue(value float64, unit string) string {
	switch value {
	case stillHeld:
		return "still held"
	case 0:
		return "0" + unit
	}
	return rounded(value) + unit
}

package workload

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/stile-lock/stile/tools/bench/internal/chart"
)

// WritePage writes the figures of all [Peers] between the marks of Markdown pages, and their
// chart beside the first page. It changes nothing if a figure or a mark is missing.
func WritePage(files []string, tables []*Table) error {
	texts := make([]string, len(files))
	for i, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		texts[i] = string(content)
	}
	p := &page{tables: tables}
	systems, svg := p.systems()
	picture := strings.TrimSuffix(files[0], filepath.Ext(files[0])) + ".svg"
	for _, block := range [][2]string{
		{"systems", "![Bar chart of the table below](" + filepath.Base(picture) + ")\n\n" + systems},
		{"ratios", p.ratiosOf(byDefault, "client")},
		{"fast-release", p.ratiosOf(withOption, "client, with fast release")},
		{"about", p.about()},
	} {
		err := replaceInFirst(texts, block[0], block[1])
		if err != nil {
			return fmt.Errorf("each of %q %w", files, err)
		}
	}
	if p.missing != nil {
		return p.missing
	}
	err := os.WriteFile(picture, []byte(svg), 0o666)
	for i, file := range files {
		err = errors.Join(err, os.WriteFile(file, []byte(texts[i]), 0o666))
	}
	return err
}

// replaceInFirst replaces a block in the first text that has its marks.
func replaceInFirst(texts []string, name, block string) (err error) {
	for i, text := range texts {
		text, err = replaceBlock(text, name, "bench-peers", block)
		if err == nil {
			texts[i] = text
			break
		}
	}
	return err
}

type page struct {
	tables  []*Table
	missing error // the first
}

func (p *page) figure(name, variant string) *Row {
	for _, t := range p.tables {
		for _, row := range t.Figures {
			if row.Name == name && row.Variant == variant && len(row.Rounds) > 0 {
				return row
			}
		}
	}
	p.missing = cmp.Or(p.missing, fmt.Errorf("the results lack %q (%s): measure its workload again", name, variant))
	return new(Row)
}

func tableRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func tableHead(cells ...string) string {
	return tableRow(cells...) + "|" + strings.Repeat("---|", len(cells)) + "\n"
}

// rounded has two significant digits, or three from 100 on, and commas.
func rounded(x float64) string {
	digits := 2
	if x >= 100 {
		digits = 3
	}
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', digits, 64), 64)
	switch {
	case x < 1:
		return fmt.Sprintf("%.2f", x)
	case x < 10:
		return fmt.Sprintf("%.1f", x)
	}
	text := fmt.Sprintf("%.0f", x)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// systems returns the table and the chart of what a user chooses by.
func (p *page) systems() (table, svg string) {
	table = tableHead("system", "one caller, loopback (pairs/s)", "one caller, network (pairs/s)", "64 callers, loopback (pairs/s)",
		"contended key, network (pairs/s)", "longest wait for the contended key", "failover time")
	var rows []chart.Row
	for _, group := range []struct {
		heading   string
		failsOver bool
		comparison
	}{
		{"Default mode: one node, on disk", false, goAlone},
		{"Default mode: three nodes, on disk", true, goThree},
		{"Quorum mode (Raft): three nodes, on disk", true, goQuorum},
		{"Async mode: one node, in memory", false, goAsync},
	} {
		for i, s := range append([]side{group.stile, group.stile.fast()}, group.rivals...) {
			product, _, _ := strings.Cut(strings.ReplaceAll(s.name, ",", ""), " ") // the heading says the rest
			row := chart.Row{Name: product, Colour: chart.Grey}
			cells := []string{s.name, p.figure(group.rate(near), s.name).shown()}
			add := func(name string) {
				figure := p.figure(name, s.name)
				row.Cells = append(row.Cells, chart.Cell{Value: figure.average(), Label: figure.shownAverage()})
				cells = append(cells, figure.shown())
			}
			add(group.rate(far))
			add(group.rate(many))
			add(group.rate(hotFar))
			add(group.worst(hotFar))
			if group.failsOver && i != 1 {
				add(failoverTime)
			} else {
				row.Cells = append(row.Cells, chart.Cell{Value: math.NaN()})
				cells = append(cells, "")
			}
			switch i {
			case 0:
				row.Heading, row.Colour = group.heading, chart.Blue
			case 1:
				row.Name, row.Colour = "with fast release", chart.Teal
				cells[0] = group.stile.name + ", " + row.Name // too long for the chart
			}
			rows = append(rows, row)
			table += tableRow(cells...)
		}
	}
	return table, chart.SVG("Stile beside Valkey, PostgreSQL and etcd", []chart.Column{
		{Title: "One caller", Unit: "pairs/s, network"},
		{Title: "64 callers", Unit: "pairs/s, loopback"},
		{Title: "Contended key", Unit: "pairs/s, network"},
		{Title: "Longest wait", Unit: "lower is better"},
		{Title: "Failover after kill -9", Unit: "lower is better"},
	}, rows)
}

// listed are the rows of the ratios. A lock on Redis is listed only if it is that of a popular library.
var listed = []struct {
	comparison
	rival side
}{
	{goAlone, valkeyOnDisk}, {pythonThreads, valkeyOnDisk}, {pythonTasks, valkeyOnDisk}, {typescript, valkeyOnDisk},
	{java, valkeyOnDisk}, {rustTasks, valkeyOnDisk}, {rustThreads, valkeyOnDisk},
	{pythonThreads, redisPyLock}, {pythonTasks, redisPyLock}, {java, redissonLock},
	{goThree, valkeyWithReplicas}, {goQuorum, viaEtcd}, {goAsync, viaValkey}, {pythonHot, viaPostgres}, {goKeys, goKeys.rivals[0]},
}

// ratiosOf returns the listed ratios for one way to release.
func (p *page) ratiosOf(release way, heading string) string {
	table := tableHead(heading, "compared with", "loopback", "network", "64 callers, loopback")
	for _, c := range listed {
		cells := []string{c.client, c.rival.name}
		for _, choices := range [][]situation{{near, nearWithCPU, hotNear}, {far, hotFar}, {many}} {
			text := ""
			if i := slices.IndexFunc(c.cells, func(in cell) bool { return slices.Contains(choices, in.situation) }); i >= 0 {
				name := c.ratio(c.cells[i].situation, c.rival)
				text = p.figure(name, release.name).shown()
			}
			cells = append(cells, text)
		}
		table += tableRow(cells...)
	}
	return table
}

// about describes the machine, the relay and the versions.
func (p *page) about() string {
	var machines, versions, doubts []string
	var trips []float64
	for _, t := range p.tables {
		machines = union(machines, t.About[:min(1, len(t.About))])
		versions = union(versions, t.Versions)
		doubts = union(doubts, t.Doubts)
		for _, row := range t.Figures {
			if row.Name == relayFigure {
				trips = append(trips, row.average())
			}
		}
	}
	text := "Measured on " + strings.Join(machines, " and ")
	if len(trips) > 0 {
		text += fmt.Sprintf(", with a simulated network round trip of %.2f to %.2f ms", slices.Min(trips), slices.Max(trips))
	}
	text += ".\n" + strings.Join(versions, ", ") + ".\n"
	if len(doubts) > 0 {
		text += doubtLine(doubts)
	}
	return text
}

func doubtLine(doubts []string) string {
	return "**These figures don't count: " + strings.Join(doubts, ", and ") + ".**\n"
}

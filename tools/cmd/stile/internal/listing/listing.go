// Package listing fits tables and sentences into a terminal, without cutting anything.
package listing

import (
	"bytes"
	"slices"
	"strings"

	"charm.land/lipgloss/v2"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// Listing lays out rows in columns. Unlike a shown.Table, it never cuts or hides a cell, because users
// copy keys, tokens and addresses from it. To fit a terminal, it moves columns below their row:
//
//	KEY        TOKEN               HOLDER
//	orders/42  269363972295360513  backup.py@db1:18341
//	             address: 10.0.0.7:38216
type Listing struct {
	Columns []string
	// Spare names the columns that move first, in that order. If that is not enough, the cells of
	// the first column get lines of their own.
	Spare []string
	// Next names the columns that move after that. The others follow, from the right.
	Next []string

	rows    []listingRow
	widest  []int // of each column, in all calls of Draw
	layout  []int // of the last call of Draw
	heading string
}

type listingRow struct {
	style lipgloss.Style
	cells []string
}

const (
	gap = "  "
	// moved is the width of a column whose cells are below their rows.
	moved = -1
	// longFirst is the width above which a first cell gets its own line before any column moves.
	longFirst = 24
)

// Add appends a row, which may lack cells at its end.
func (l *Listing) Add(style lipgloss.Style, cells ...string) {
	l.rows = append(l.rows, listingRow{style, cells})
}

// Empty reports whether there is no row to draw.
func (l *Listing) Empty() bool { return len(l.rows) == 0 }

// Draw calls line for the header and the rows, and forgets the rows. A further call continues the
// listing, and repeats the header only if the terminal forces another layout.
func (l *Listing) Draw(width int, line func(style lipgloss.Style, text string)) {
	l.measure()
	layout := l.fit(width)
	rearranged := !slices.Equal(layout, l.widest) && !slices.Equal(layout, l.layout)
	needsHeader := l.layout == nil || rearranged
	l.layout = layout
	if needsHeader {
		l.drawCells(listingRow{lipgloss.NewStyle().Bold(true), l.Columns}, line)
	}
	for i := range l.rows {
		l.drawCells(l.rows[i], line)
		for _, text := range l.movedLines(l.rows[i].cells, width) {
			line(l.rows[i].style, text)
		}
	}
	l.rows = l.rows[:0]
}

func (l *Listing) measure() {
	if l.widest == nil {
		for _, name := range l.Columns {
			l.widest = append(l.widest, shown.Width(name))
		}
	}
	for i := range l.rows { // by index, because a row is large
		for column, cell := range l.rows[i].cells {
			l.widest[column] = max(l.widest[column], shown.Width(cell))
		}
	}
}

// fit returns the width of each column.
func (l *Listing) fit(width int) []int {
	layout := slices.Clone(l.widest)
	leftForFirst := func() int {
		left := width
		for _, w := range layout[1:] {
			if w != moved {
				left -= len(gap) + w
			}
		}
		return left
	}
	if leftForFirst() >= layout[0] {
		return layout
	}
	moveUntil := func(first int, names []string) {
		for _, name := range names {
			column := slices.Index(l.Columns, name)
			if column > 0 && leftForFirst() < first {
				layout[column] = moved
			}
		}
	}
	fromRight := slices.Clone(l.Columns)
	slices.Reverse(fromRight)
	moveUntil(l.widestFirst(longFirst), l.Spare)
	moveUntil(0, slices.Concat(l.Next, fromRight))
	layout[0] = l.widestFirst(leftForFirst())
	return layout
}

// widestFirst returns the width that the first column needs for its cells of at most limit. It is 0
// if there is no such cell, or if the column's name is wider than limit.
func (l *Listing) widestFirst(limit int) int {
	widest, name := 0, shown.Width(l.Columns[0])
	for i := range l.rows {
		w := shown.Width(l.rows[i].cells[0])
		if w > 0 && max(w, name) <= limit {
			widest = max(widest, w, name)
		}
	}
	return widest
}

// drawCells draws the cells that are in columns. A first cell that is too wide becomes a heading,
// which also stands for the same cell in the next rows.
func (l *Listing) drawCells(r listingRow, line func(style lipgloss.Style, text string)) {
	first, heading := r.cells[0], ""
	if shown.Width(first) > l.layout[0] {
		first, heading = "", first
	}
	if heading != "" && heading != l.heading {
		line(r.style, heading)
	}
	l.heading = heading
	text := make([]byte, 0, 256)
	for column, cell := range r.cells {
		if column == 0 {
			cell = first
		}
		if l.layout[column] != moved {
			text = append(text, cell...)
			for range l.layout[column] - shown.Width(cell) + len(gap) {
				text = append(text, ' ')
			}
		}
	}
	text = bytes.TrimRight(text, " ")
	if len(text) > 0 {
		line(r.style, string(text))
	}
}

// movedLines returns the lines for the moved cells of a row, without those that have no value.
func (l *Listing) movedLines(cells []string, width int) []string {
	var labelled []string
	indent := l.layout[0] + 2*len(gap)
	for column, cell := range cells {
		if l.layout[column] != moved || cell == "" || cell == "-" {
			continue
		}
		text := strings.ToLower(l.Columns[column]) + ": " + cell
		labelled = append(labelled, text)
		if indent+shown.Width(text) > width {
			indent = 2 * len(gap)
		}
	}
	if labelled == nil {
		return nil
	}
	margin := strings.Repeat(" ", indent)
	var parts []string
	for _, text := range labelled {
		parts = append(parts, Wrap(text, width-indent)...)
	}
	parts[0] = margin + parts[0]
	return fill(parts, gap, margin, width)
}

// Wrap breaks a text into lines of at most width, and indents all but the first. It breaks only at
// spaces, so that an address or a path stays whole.
func Wrap(text string, width int) []string {
	return fill(strings.Split(text, " "), " ", gap, width)
}

// fill joins as many parts on each line as fit. The lines after the first begin with margin.
func fill(parts []string, separator, margin string, width int) []string {
	lines := []string{parts[0]}
	for _, part := range parts[1:] {
		last := len(lines) - 1
		joined := lines[last] + separator + part
		if shown.Width(joined) <= width {
			lines[last] = joined
		} else {
			lines = append(lines, margin+part)
		}
	}
	return lines
}

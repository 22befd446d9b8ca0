package shown

import (
	"bytes"
	"slices"

	"charm.land/lipgloss/v2"
)

// Table lays out rows in columns, and fits them into the width of a terminal.
type Table struct {
	Columns []Column
	Rows    []Row
	// MinWidth is the width below which no column shrinks.
	MinWidth int
}

// Column describes a column of a Table.
type Column struct {
	Name  string
	Right bool // right-aligned
	// Flexible allows the column to shrink, after the spare columns are gone.
	Flexible bool
	// Columns that don't fit are left out: first the spare ones, then the others
	// with a rank, the highest rank first. Rank 0 always stays.
	Spare bool
	Rank  int
}

// Row is a row of a Table. Tail takes the place of missing cells at its end.
type Row struct {
	Style lipgloss.Style
	Cells []Cell
	Tail  string
}

// Cell is a text that may be cut in its middle, and an end that is never cut.
type Cell struct{ Text, End string }

// Cells returns a cell for each text.
func Cells(texts ...string) (list []Cell) {
	list = slices.Grow(list, len(texts))
	for _, t := range texts {
		list = append(list, Cell{Text: t})
	}
	return list
}

const gap = "  "

// layout returns the width of each column, -1 for one that is left out.
func (t *Table) layout(width int) []int {
	widths := make([]int, len(t.Columns))
	for i, c := range t.Columns {
		widths[i] = Width(c.Name)
	}
	for row := range t.Rows { // by index, because a Row is large
		cells := t.Rows[row].Cells
		for i, c := range cells[:min(len(cells), len(widths))] {
			widths[i] = max(widths[i], Width(c.Text+c.End))
		}
	}
	// over returns the excess width, with all flexible columns cut or none.
	over := func(cut bool) int {
		sum := -len(gap)
		for i, w := range widths {
			switch {
			case w < 0:
				continue
			case cut && t.Columns[i].Flexible:
				w = min(w, t.MinWidth)
			}
			sum += w + len(gap)
		}
		return sum - width
	}
	leaveOut := func(spare bool) bool {
		worst := -1
		for i, c := range t.Columns {
			if widths[i] >= 0 && c.Rank > 0 && (c.Spare || !spare) && (worst < 0 || c.Rank > t.Columns[worst].Rank) {
				worst = i
			}
		}
		if worst < 0 {
			return false
		}
		widths[worst] = -1
		return true
	}
	for over(false) > 0 && leaveOut(true) {
	}
	for over(true) > 0 && leaveOut(false) {
	}
	// Cut the widest column first.
	for n := over(false); n > 0; n-- {
		widest := -1
		for i, c := range t.Columns {
			if c.Flexible && widths[i] > t.MinWidth && (widest < 0 || widths[i] > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			break // too narrow for any layout: whole lines are cut
		}
		widths[widest]--
	}
	return widths
}

// Draw calls line for the header and for each row with an index of at least from.
func (t *Table) Draw(width, from int, line func(style lipgloss.Style, text string)) {
	widths := t.layout(width)
	names := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		names[i] = c.Name
	}
	line(lipgloss.NewStyle().Bold(true), t.text(widths, Cells(names...), ""))
	for i := min(from, len(t.Rows)); i < len(t.Rows); i++ {
		r := &t.Rows[i]
		line(r.Style, t.text(widths, r.Cells, r.Tail))
	}
}

func (t *Table) text(widths []int, cells []Cell, tail string) string {
	line := make([]byte, 0, 256)
	for i, c := range cells {
		w := widths[i]
		if w < 0 {
			continue
		}
		text := Cut(c.Text, w-Width(c.End)) + c.End
		fill := w - Width(text)
		if t.Columns[i].Right {
			line = append(appendSpaces(line, fill), text...)
		} else {
			line = appendSpaces(append(line, text...), fill)
		}
		line = append(line, gap...)
	}
	return string(bytes.TrimRight(append(line, tail...), " "))
}

func appendSpaces(line []byte, count int) []byte {
	for range count {
		line = append(line, ' ')
	}
	return line
}

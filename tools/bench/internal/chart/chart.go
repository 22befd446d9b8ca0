// Package chart draws a table as bars in SVG.
package chart

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// Column is one measure. Its bars begin at zero and share a linear scale.
type Column struct{ Title, Unit string }

// Row is one system. A Heading begins a group.
type Row struct {
	Heading, Name, Colour string
	Cells                 []Cell
}

// Cell is a bar with its label. A NaN has only the label.
type Cell struct {
	Value float64
	Label string
}

// The colours have a contrast of at least 3 to 1 against white and against a dark page.
const (
	Blue = "#2f81f7"
	Teal = "#1a9e8f"
	Grey = "#8b9097"
)

const names, column, longest, line = 156, 142, 78, 22 // in pixels

// SVG returns the chart. It has a background of its own, because the colour scheme of a browser
// need not be that of the page.
func SVG(title string, columns []Column, rows []Row) string {
	var body strings.Builder
	text := func(x float64, y int, class, s string) {
		fmt.Fprintf(&body, "<text x=\"%.0f\" y=\"%d\" class=%q>%s</text>\n", x, y, class, html.EscapeString(s))
	}
	greatest := make([]float64, len(columns))
	for i, c := range columns {
		text(float64(names+i*column), 26, "bold", c.Title)
		text(float64(names+i*column), 43, "faint", c.Unit)
		for _, row := range rows {
			if v := row.Cells[i].Value; v > greatest[i] {
				greatest[i] = v
			}
		}
	}
	y := 40
	for _, row := range rows {
		if row.Heading != "" {
			y += line + 6
			text(14, y, "bold", row.Heading)
		}
		y += line
		text(14, y, "plain", row.Name)
		for i, cell := range row.Cells {
			x := float64(names + i*column)
			if math.IsNaN(cell.Value) {
				text(x, y, "faint", cell.Label)
				continue
			}
			width := max(1.5, longest*cell.Value/max(greatest[i], math.SmallestNonzeroFloat64))
			fmt.Fprintf(&body, "<rect x=\"%.0f\" y=\"%d\" width=\"%.1f\" height=\"14\" fill=%q/>\n", x, y-12, width, row.Colour)
			text(x+width+5, y, "plain", cell.Label)
		}
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">
<title>%[3]s</title>
<style>
text { font: 13px system-ui, sans-serif; fill: #1f2328 } .bold { font-weight: 600 } .faint { font-size: 12px; fill: #59636e } .page { fill: #fff }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .faint { fill: #9198a1 } .page { fill: #0d1117 } }
</style>
<rect class="page" width="100%%" height="100%%" rx="6" fill="#fff"/>
%[4]s</svg>
`, names+len(columns)*column+14, y+16, html.EscapeString(title), body.String())
}

package shown

import (
	"slices"
	"strings"
	"testing"

	"charm.land/lipgloss/v2"
)

// The widest column is cut first, and no column gets too narrow to be of use.
func TestFit(t *testing.T) {
	const token = "259864247628988417"
	name := strings.Repeat("n", 60) + "ende"
	for width, holder := range map[int]string{91: name, 90: name[:31] + "…" + name[33:], 40: "nnnnnnnnnnnn…nnnnnnnende"} {
		table := newTable("KEY", "TOKEN", "HOLDER")
		table.Rows = []Row{{Cells: Cells("short", token, name)}}
		if got := draw(table, width)[1]; got != "short  "+token+"  "+holder {
			t.Errorf("width %d: %q", width, got)
		}
	}
}

// Rows may be of different lengths, and characters of different widths.
func TestColumnsStand(t *testing.T) {
	table := newTable("ADMIN", "ROLE", "EPOCH")
	table.Rows = append(table.Rows, Row{Cells: Cells("a", "unreachable")})
	table.Rows = append(table.Rows, Row{Cells: Cells("鍵鍵鍵鍵", "active", "60500000.0")})
	table.Rows = append(table.Rows, Row{Cells: Cells("b", "standby", "60500000.1")})
	want := []string{
		"ADMIN     ROLE         EPOCH",
		"a         unreachable",
		"鍵鍵鍵鍵  active       60500000.0",
		"b         standby      60500000.1",
	}
	if got := draw(table, 80); !slices.Equal(got, want) {
		t.Errorf("\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func newTable(columns ...string) *Table {
	t := &Table{MinWidth: 24}
	for _, name := range columns {
		t.Columns = append(t.Columns, Column{Name: name, Flexible: true})
	}
	return t
}

func draw(t *Table, width int) (lines []string) {
	t.Draw(width, 0, func(_ lipgloss.Style, text string) { lines = append(lines, text) })
	return lines
}

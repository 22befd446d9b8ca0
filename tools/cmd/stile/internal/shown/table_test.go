package shown

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"charm.land/lipgloss/v2"
)

func TestFit(t *testing.T) {
	const token = "259864247628988417"
	long, name := strings.Repeat("schlüssel/", 22)+"ende", strings.Repeat("n", 60)+"ende"
	table := newTable("KEY", "TOKEN", "HOLDER", "FOR")
	table.Rows = []Row{{Cells: Cells(long, token, name, "10s")}, {Cells: Cells("short", token, "ann", "10s")}, {Cells: Cells("", "waits", "bob")}}
	for _, test := range []struct {
		width, longest int
		key, holder    string
	}{
		{315, 315, long, name},
		{400, 315, long, name},
		{314, 314, Cut(long, 223), name},
		// The holder is cut only when the key is no wider.
		{155, 155, Cut(long, 64), name},
		{153, 153, Cut(long, 63), name[:31] + "…" + name[33:]},
		// No column gets too narrow to be of use.
		{40, 75, Cut(long, 24), "nnnnnnnnnnnn…nnnnnnnende"},
	} {
		lines := draw(table, test.width)
		first := []string{test.key, token, test.holder, "10s"}
		longest := 0
		for _, line := range lines {
			longest = max(longest, utf8.RuneCountInString(line))
		}
		if f := strings.Fields(lines[1]); longest != test.longest || !slices.Equal(f, first) {
			t.Errorf("width %d: %d wide, %q", test.width, longest, f)
		}
		if !slices.Equal(strings.Fields(lines[3]), []string{"waits", "bob"}) || strings.Fields(lines[2])[0] != "short" {
			t.Errorf("width %d: what is short is not as it was: %q", test.width, lines)
		}
		at := func(line, text string) int { return utf8.RuneCountInString(line[:strings.Index(line, text)]) }
		if at(lines[1], token) != at(lines[0], "TOKEN") || at(lines[2], token) != at(lines[0], "TOKEN") || at(lines[3], "waits") != at(lines[0], "TOKEN") {
			t.Errorf("width %d: the columns do not stand:\n%s", test.width, strings.Join(lines, "\n"))
		}
	}
}

// Rows may be of different lengths, and characters of different widths.
func TestColumnsStand(t *testing.T) {
	table := newTable("ADMIN", "ROLE", "EPOCH")
	table.Rows = []Row{
		{Cells: Cells("a", "unreachable")},
		{Cells: Cells("鍵鍵鍵鍵", "active", "60500000.0")},
		{Cells: Cells("b", "standby", "60500000.1")},
	}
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

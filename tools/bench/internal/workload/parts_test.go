package workload

import (
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestWriteBlock(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("a part reads /proc/stat")
	}
	rounds := 0
	w := part("mine", "", 3, func(r *round) {
		rounds++
		r.cell("pairs/s", "near", float64(1000*rounds))
		r.cell("failures", "far", 0)
		r.cell("pairs/s", "far", math.NaN())
		r.cell("wait, ms", "near", 12)
		r.cell("wait, ms", "far", stillHeld)
		r.cell(baselineRate, "near", 1)
	})
	env := Env{Size: Size{Duration: time.Millisecond}, Progress: io.Discard}
	table, err := env.Measure(t.Context(), []Workload{w}, 5)
	if err != nil {
		t.Fatal(err)
	}
	if rounds != 3 || table.Rounds != 3 || !strings.Contains(strings.Join(table.Doubts, " "), "not measured") {
		t.Errorf("%d rounds have given %+v", rounds, table)
	}

	const before = "<!-- other: written by make bench-page -->\nkept\n<!-- end -->\n<!-- mine: written by make bench-page -->\n"
	const after = "<!-- end -->\nprose\n"
	file := filepath.Join(t.TempDir(), "performance.md")
	err = os.WriteFile(file, []byte(before+"old\n"+after), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	table.Doubts = []string{"a doubt"}
	err = w.WriteBlock(file, table)
	got, _ := os.ReadFile(file)
	const block = "|  | near | far |\n|---|---|---|\n| pairs/s | 1,820 (1,000–3,000) | not measured |\n| failures |  | 0 |\n" +
		"| wait | 12 ms | still held |\n\n**These figures don't count: a doubt.**\n"
	if err != nil || string(got) != before+block+after {
		t.Errorf("got %v and\n%s", err, got)
	}

	w.Name = "absent"
	err = w.WriteBlock(file, table)
	if err == nil || !strings.Contains(err.Error(), "lacks the marks <!-- absent: ") {
		t.Errorf("without the marks: %v", err)
	}
}

func TestEachPartHasItsMarks(t *testing.T) {
	var manual string
	for _, page := range []string{"performance.md", "internals/benchmarks.md"} {
		text, err := os.ReadFile("../../../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		manual += string(text)
	}
	for _, w := range Parts {
		_, err := replaceBlock(manual, w.Name, "bench-page", "")
		if err != nil {
			t.Error("the manual", err)
		}
	}
	marks := strings.Count(manual, "written by make bench-page")
	if marks != len(Parts) {
		t.Errorf("the manual has %d blocks for %d parts", marks, len(Parts))
	}
}

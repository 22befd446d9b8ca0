package workload

import (
	"context"
	"encoding/xml"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// withScript compares the answers of a speed program in sh. It starts no server.
func withScript(t *testing.T, script string, rounds int, in situation) (*Table, error) {
	c := comparison{
		client: "sh", style: "tasks", stile: viaStile, rivals: []side{{name: "rival", library: "rival", servers: "Stile"}},
		program: language{command: func(Env) []string { return []string{"sh", "-c", "echo 'sh 1, rival 2'; " + script} }},
	}
	cluster, err := rig.New(rig.Options{Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	before := services["Stile"]
	defer func() { services["Stile"] = before }()
	services["Stile"] = func(*round) server { return server{} }
	return measure(t, Env{Size: Size{Warmup: time.Millisecond, Duration: time.Second / 2}}, rounds, func(r *round) {
		r.stage.clusters["Stile"] = cluster
		r.compare(c, cell{in, 2, 3})
	})
}

func TestRatiosAreTakenWithinRounds(t *testing.T) {
	// The medians of the rates are 40, 60 and 20. The warm-up's rate must not count.
	table, err := withScript(t, `set -- 10 60 20  10 90 40  90 30 30
		while read -r style library address callers ms; do
			if [ "$ms" = 1 ]; then echo 1000 0; else echo "$1 0"; shift; fi
		done`, 3, near)
	if err != nil {
		t.Fatal(err)
	}
	for variant, want := range map[way][]float64{byDefault: {0.5, 3, 4}, withOption: {1, 3, 9}} {
		if got := rowOf(&table.Figures, "test", "sh, one caller, near: against rival", variant.name, Aim{}); !slices.Equal(got.Rounds, want) {
			t.Errorf("%s: got %v, want %v", variant.name, got.Rounds, want)
		}
	}
	p := &page{tables: []*Table{table}}
	stile := p.figure("sh, one caller, near: pairs/s", stileAlone).average()
	rival := p.figure("sh, one caller, near: pairs/s", "rival").average()
	ratio := p.figure("sh, one caller, near: against rival", byDefault.name).average()
	if p.missing != nil || math.Abs(stile/rival-ratio) > 1e-9 {
		t.Errorf("the rates are %v and %v, but their ratio is %v (%v)", stile, rival, ratio, p.missing)
	}
	if !slices.Equal(table.Versions, []string{"sh 1", "rival 2"}) {
		t.Error(table.Versions)
	}
}

func TestFaultsOfASpeedProgram(t *testing.T) {
	for script, says := range map[string]string{
		"read -r line":                            "ended without an answer",
		"while read -r line; do echo fast; done":  `answers "fast"`,
		"while read -r line; do echo NaN 0; done": `answers "NaN 0"`,
		"while read -r line; do echo 100 0; done": "went around the relay",
	} {
		if _, err := withScript(t, script, 1, far); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v", script, err)
		}
	}
}

func TestDoubts(t *testing.T) {
	for _, c := range []struct {
		rounds    int
		use, trip float64
		want      []string
	}{
		{5, 15, 0.65, nil},
		{5, 16, 0.6, []string{"the machine was busy"}},
		{5, 0, 0.45, []string{"the relay missed its round trip"}},
		{4, 0, 0.6, []string{"the run was short"}},
	} {
		r := &round{Env: Env{Size: Turns, RoundTrip: 600 * time.Microsecond}, ctx: context.Background(), table: &Table{Rounds: c.rounds}}
		r.report(busyFigure, plain, c.use, Aim{})
		r.report(relayFigure, plain, c.trip, Aim{})
		if got := r.doubts(); !slices.Equal(got, c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestRounded(t *testing.T) {
	for x, want := range map[float64]string{0.954: "0.95", 0.996: "1.0", 2: "2.0", 9.96: "10", 287: "287", 999.6: "1,000", 1112: "1,110", 1234567: "1,230,000"} {
		if got := rounded(x); got != want {
			t.Errorf("%v: got %s, want %s", x, got, want)
		}
	}
}

// allFigures gives the sides of each comparison the rates 1000, 2000, … and the waits 1, 2, ….
func allFigures() *Table {
	r := &round{table: &Table{About: []string{"a machine"}, Versions: []string{"Valkey 9"}}}
	r.report(relayFigure, plain, 0.61, Aim{})
	for _, c := range listed {
		for _, in := range c.cells {
			for i, s := range append([]side{c.stile, c.stile.fast()}, c.rivals...) {
				r.report(c.rate(in.situation), way{name: s.name}, float64(1000*(i+1)+in.callers*10), Aim{})
				r.report(c.worst(in.situation), way{name: s.name}, float64(i+1), Aim{})
			}
			r.report(c.ratio(in.situation, c.rival), byDefault, float64(in.callers), Aim{})
			r.report(c.ratio(in.situation, c.rival), withOption, float64(in.callers+1), Aim{})
		}
	}
	for i, name := range []string{threeOnDisk.name, stileQuorum, valkeyWithReplicas.name, "etcd"} {
		r.report(failoverTime, way{name: name}, float64(10*(i+1)), Aim{})
	}
	return r.table
}

func TestTablesHaveRangesAndTheChartOnlyAverages(t *testing.T) {
	table := allFigures()
	p := &page{tables: []*Table{table}}
	_, steady := p.systems()

	// These rounds change the median and the range, but not the average.
	for _, row := range []*Row{
		p.figure(goAlone.rate(far), stileAlone),
		p.figure(listed[0].ratio(far, listed[0].rival), byDefault.name),
	} {
		average := row.average()
		row.add(average / 2)
		row.add(average / 2)
		row.add(average * 4)
	}
	systems, svg := p.systems()
	if svg != steady {
		t.Errorf("the chart has changed from\n%s\nto\n%s", steady, svg)
	}
	tables := systems + p.ratiosOf(byDefault, "client")
	for _, want := range []string{"| 1,010 (505–4,040) |", "| 1.0 (0.50–4.0) |"} {
		if !strings.Contains(tables, want) {
			t.Errorf("no %q in\n%s", want, tables)
		}
	}
}

func TestWritePage(t *testing.T) {
	read := func(file string) string {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	dir, manual := t.TempDir(), read("../../../../docs/performance.md")
	file := filepath.Join(dir, "performance.md")
	if err := os.WriteFile(file, []byte(manual), 0o600); err != nil {
		t.Fatal(err)
	}
	further := filepath.Join(dir, "benchmarks.md")
	if err := os.WriteFile(further, []byte(read("../../../../docs/internals/benchmarks.md")), 0o600); err != nil {
		t.Fatal(err)
	}
	files := []string{file, further}
	table := allFigures()
	if err := WritePage(files[:1], []*Table{table}); !errors.Is(err, ErrNoMarks) || read(file) != manual {
		t.Errorf("without the second page: %v", err)
	}
	lacking := &Table{Figures: table.Figures[:len(table.Figures)-1]}
	if err := WritePage(files, []*Table{lacking}); err == nil || !strings.Contains(err.Error(), "(etcd)") || read(file) != manual {
		t.Errorf("without etcd's failover: %v", err)
	}

	table.Doubts = []string{"the machine was busy"}
	if err := WritePage(files, []*Table{table}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"](performance.svg)",
		"---|\n| Stile | 1,010 | 1,010 | 1,640 | 1,080 | 1.0 ms |  |\n",
		"| Valkey, three nodes | 3,010 | 3,010 | 3,640 | 3,080 | 3.0 ms | 30 ms |\n",
		"| Valkey in memory | 3,010 | 3,010 | 3,640 | 3,080 | 3.0 ms |  |\n| PostgreSQL | 4,010 | 4,010 | 4,640 | 4,080 | 4.0 ms |  |\n",
		"| Stile, quorum mode, with fast release | 2,010 |",
		"| Java | Valkey | 1.0 | 1.0 | 64 |\n",
		"| Java | Redisson's RLock | 1.0 | 1.0 | 64 |\n",
		"| Python, async mode, contended key | PostgreSQL | 8.0 | 8.0 |  |\n",
		"| client, with fast release | compared with | loopback | network | 64 callers, loopback |\n|---|---|---|---|---|\n| Go | Valkey | 2.0 | 2.0 | 65 |\n",
		"| Python, async mode, contended key | PostgreSQL | 9.0 | 9.0 |  |\n",
		"Measured on a machine, with a simulated network round trip of 0.61 to 0.61 ms.\nValkey 9.\n**These figures don't count: the machine was busy.**\n<!-- end -->",
		manual[strings.LastIndex(manual, "<!-- end -->"):],
	} {
		if !strings.Contains(read(file)+read(further), want) {
			t.Errorf("no %q in\n%s", want, read(file)+read(further))
		}
	}
	var svg struct {
		Bars []struct {
			Width string `xml:"width,attr"`
		} `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(read(filepath.Join(dir, "performance.svg"))), &svg); err != nil {
		t.Fatal(err)
	}
	// The background, then four bars a row, and four failovers. The first is 1010/4010 of 78.
	if len(svg.Bars) != 1+13*4+4 || svg.Bars[1].Width != "19.6" {
		t.Errorf("%+v", svg.Bars)
	}
}

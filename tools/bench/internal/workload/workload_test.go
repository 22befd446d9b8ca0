package workload

import (
	"encoding/json"
	"errors"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
	"github.com/stile-lock/stile/tools/internal/fake"
	"github.com/stile-lock/stile/tools/internal/load"
)

func measure(t *testing.T, env Env, rounds int, f func(*round)) (*Table, error) {
	env.Progress = io.Discard
	return env.Measure(t.Context(), []Workload{{Name: "test", measure: f}}, rounds)
}

func TestTable(t *testing.T) {
	values := []float64{9, 1, math.NaN(), 2, math.Inf(1)}
	table, _ := measure(t, Env{}, len(values), func(r *round) {
		r.report("speed", plain, values[0], atLeast(2))
		r.report("absent", plain, math.NaN(), atLeast(1))
		r.report("speed", nonces, values[0]*1000, atMost(1999))
		values = values[1:]
	})
	var out strings.Builder
	table.Print(&out)
	const want = "test: speed plain 2.62 1..9 ≥ 2 met nonces 2621 1000..9000 ≤ 1999 MISSED test: absent plain not measured"
	if !strings.HasSuffix(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("got\n%s\nwant %s", &out, want)
	}
	if _, err := json.Marshal(table); err != nil {
		t.Error(err)
	}
}

func TestAnAimJudgesTheAverage(t *testing.T) {
	r := &round{table: new(Table)}
	for _, value := range []float64{1, 8, 8} {
		r.report("speed", plain, value, atLeast(5))
	}
	var out strings.Builder
	r.table.Print(&out)
	if !strings.Contains(out.String(), "MISSED") {
		t.Errorf("an average of 4 meets an aim of 5:\n%s", &out)
	}
}

func TestShownFigures(t *testing.T) {
	for want, rounds := range map[string][]float64{
		"4.0 ms (1.0–32)":             {32, 1, 2},
		"7.0 ms":                      {7, 7.01},
		"0 ms (0–3.0)":                {0, 3, 0},
		"2.0 ms (0–3.0)":              {0, 3, 2},
		"still held":                  {stillHeld, stillHeld},
		"still held (still held–5.0)": {stillHeld, 5, stillHeld},
	} {
		row := &Row{Name: "wait, ms"}
		for _, value := range rounds {
			row.add(value)
		}
		if row.shown() != want {
			t.Errorf("%v: got %q, want %q", rounds, row.shown(), want)
		}
	}
}

func TestRoundsAlternate(t *testing.T) {
	var order []int
	measure(t, Env{}, 3, func(r *round) {
		for i := range 2 {
			r.queued = append(r.queued, func() { order = append(order, i) })
		}
		r.run()
	})
	if !slices.Equal(order, []int{0, 1, 1, 0, 0, 1}) {
		t.Error(order)
	}
}

func TestOnlyOtherServersMayBeMissing(t *testing.T) {
	table, err := measure(t, Env{Etcd: "no-such-etcd"}, 2, quorum)
	if err != nil || len(table.Missing) != 2 || len(table.Figures[0].Rounds) != 0 {
		t.Errorf("%+v, %v", table, err)
	}
	if _, err := measure(t, Env{Stiled: "no-such-node"}, 1, quorum); err == nil {
		t.Error("a missing node is no error")
	}
	if excused(load.ErrWrong, server{foreign: true}) {
		t.Error("a wrong answer is excused")
	}
}

func on(t *testing.T, s *fake.Server) *trial {
	return &trial{ctx: t.Context(), node: &rig.Node{Listen: fake.Listen(t, s)}}
}

func TestFill(t *testing.T) {
	for _, w := range ways {
		s := new(fake.Server)
		if err := on(t, s).fill(w, 1234, forever); err != nil || s.Held() != 1234 {
			t.Errorf("%s: %d keys are held: %v", w.name, s.Held(), err)
		}
	}
	for _, wrong := range []string{"", "T key", "A key 7 30"} {
		s := &fake.Server{Spoil: func(n int, _, answer string) string {
			if n == 50 {
				return wrong
			}
			return answer
		}}
		if err := on(t, s).fill(plain, 100, forever); !errors.Is(err, load.ErrWrong) {
			t.Errorf("the answer %q: %v", wrong, err)
		}
	}
}

func TestValkeyMustHaveDELIFEQ(t *testing.T) {
	old := keyValueServer(need.Program(t, "valkey-server"))
	usual := old.args
	old.args = func(c *rig.Cluster, n *rig.Node) []string {
		return append(usual(c, n), "--rename-command", "DELIFEQ", "")
	}
	err := new(trial).run(t.Context(), old, func(running *trial) error {
		return running.load(raw(load.Valkey{}), load.Plan{Connections: 1, Depth: 1, Duration: time.Millisecond})
	})
	if err == nil || !strings.Contains(err.Error(), "use Valkey 9 or later") {
		t.Errorf("a server without DELIFEQ gives the error %v", err)
	}
}

func TestRedisAndEtcd(t *testing.T) {
	r := round{Env: Env{Redis: "redis-server", Valkey: need.Program(t, "valkey-server"), Etcd: "etcd"}}
	for _, c := range []struct {
		server
		driver
	}{{keyValueServer(r.Redis), raw(load.Redis{})}, {r.valkey(), raw(load.Valkey{})}, {r.etcd(1), throughEtcd}} {
		t.Run(filepath.Base(c.program), func(t *testing.T) {
			need.InPath(t, c.program)
			p := load.Plan{Connections: 2, Depth: 2, Contended: 0.5, HotKeys: 1, Cancel: 0.5, Hold: 5 * time.Millisecond}
			err := new(trial).run(t.Context(), c.server, func(running *trial) error {
				// A busy machine may get nothing done in a short time.
				for p.Duration = 200 * time.Millisecond; p.Duration < time.Minute; p.Duration *= 4 {
					if res, err := c.driver(running).Run(t.Context(), p); err != nil || res.Pairs > 0 && res.Cancelled > 0 {
						return err
					}
				}
				return errors.New("no pair was finished, or no wait cancelled")
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}

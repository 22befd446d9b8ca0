// Stile-bench-compare measures Stile beside an echo server, Valkey and etcd, and prints each
// figure with its aim. With --peers it compares the clients with those of other lock services.
// It starts all servers itself, on loopback, and stops them.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/tools/bench/internal/speed"
	"github.com/stile-lock/stile/tools/bench/internal/workload"
)

type flags struct {
	Workload []string `arg:"" optional:"" help:"Workloads to measure (all)."`

	Rounds   int           `default:"5" help:"How often to measure each workload (${default})."`
	Smoke    bool          `help:"One short round, without Valkey and etcd unless with --peers. It checks the answers; its figures mean little."`
	Duration time.Duration `help:"How long to measure each load (4s)."`
	Warmup   time.Duration `help:"How long to load before measuring (1s)."`
	JSON     string        `type:"path" placeholder:"FILE" help:"Also write the figures as JSON."`

	Stiled   string `default:"bin/stiled" placeholder:"FILE" help:"The node (${default})."`
	Redis    string `default:"redis-server" placeholder:"FILE" help:"Redis, for the popular lock libraries of --peers (${default})."`
	Valkey   string `default:"valkey-server" placeholder:"FILE" help:"Valkey 9 or later; empty to leave it out (${default})."`
	Etcd     string `default:"etcd" placeholder:"FILE" help:"etcd; empty to leave it out (${default})."`
	Baseline string `type:"existingfile" placeholder:"FILE" help:"Another stiled to compare with in each round: in async mode, or with --peers in the workloads sync and slow-disk."`
	Echo     string `hidden:"" help:"Be the echo server at this address."`

	Peers     bool          `group:"Peers" help:"Measure the workloads of the second list. Each turn has 100ms of warm-up, and lasts 800ms."`
	RoundTrip time.Duration `group:"Peers" default:"600us" help:"Round trip of the relay in front of far servers (${default})."`
	Busy      bool          `group:"Peers" help:"Measure although the machine is busy. The figures are marked."`
	Results   string        `group:"Peers" placeholder:"DIR" help:"Keep each workload's figures here, as JSON."`
	Page      []string      `group:"Peers" placeholder:"FILE" sep:"none" help:"Write the kept figures into this page, and their chart beside it, if all are there and count. If you repeat the flag, the later pages get the blocks whose marks the first page lacks."`
	PageOnly  bool          `group:"Peers" help:"Only write the page."`
	Doubtful  bool          `group:"Peers" help:"Also write figures that don't count. The page then says so."`
	Postgres  string        `group:"Peers" placeholder:"FILE" help:"PostgreSQL's server (postgres, or Debian's)."`
	Python    string        `group:"Peers" default:"bin/python/bin/python" placeholder:"FILE" help:"Python, with the packages of requirements-dev.txt (${default})."`
	Rust      string        `group:"Peers" default:"client/rust/target/release/speed" placeholder:"FILE" help:"Rust's speed program (${default})."`
	Parts     bool          `group:"Peers" help:"With --peers: also measure the third list, and so the whole page. Its workloads can be named without this flag."`
	Stile     string        `group:"Peers" default:"bin/stile" placeholder:"FILE" help:"The command-line program (${default})."`
	Profiles  string        `group:"Peers" type:"existingdir" placeholder:"DIR" help:"Write CPU profiles of the nodes of the workload sync here. They are taken in turns of their own."`
	Speed     bool          `hidden:"" help:"Be Go's speed program."`
	Hold      []string      `hidden:"" help:"Hold a lock: LIBRARY,ADDRESS,KEY."`
}

func main() {
	help := "Measures Stile beside an echo server, Valkey and etcd. A wrong answer ends it with status 1; a missed aim does not.\n\nWorkloads:\n\n"
	for _, w := range workload.All {
		help += fmt.Sprintf("  %-12s %s\n", w.Name, w.Help)
	}
	help += "\nWorkloads of --peers:\n\n"
	for _, w := range workload.Peers {
		help += fmt.Sprintf("  %-12s %s\n", w.Name, w.Help)
	}
	help += "\nFurther workloads of --peers, each with a block of the page:\n\n"
	for _, w := range workload.Parts {
		help += fmt.Sprintf("  %-12s %s\n", w.Name, w.Help)
	}
	help += fmt.Sprintf("\nA workload of --peers that runs only if it is named:\n\n  %-12s %s\n", workload.Cases.Name, workload.Cases.Help)
	var f flags
	k := kong.Parse(&f, kong.Name("stile-bench-compare"), kong.Description(help))
	if f.Echo != "" {
		k.FatalIfErrorf(workload.ServeEcho(f.Echo))
	}
	if len(f.Hold) == 3 {
		k.FatalIfErrorf(speed.Hold(context.Background(), f.Hold[0], f.Hold[1], f.Hold[2], os.Stdin, os.Stdout))
		return
	}
	if f.Speed {
		k.FatalIfErrorf(speed.Serve(context.Background(), os.Stdin, os.Stdout))
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	k.FatalIfErrorf(f.compare(ctx))
}

func (f *flags) compare(ctx context.Context) error {
	env := workload.Env{Size: workload.Full, Redis: f.Redis, Valkey: f.Valkey, Etcd: f.Etcd, Baseline: f.Baseline, Progress: os.Stderr}
	list := workload.All
	switch {
	case f.Peers && f.Smoke:
		list, env.Size, f.Rounds = workload.Peers, workload.SmokeTurns, 1
	case f.Peers:
		list, env.Size = workload.Peers, workload.Turns
	case len(f.Page) > 0 || f.PageOnly || f.Results != "":
		return errors.New("--page, --page-only and --results need --peers")
	case f.Parts || f.Profiles != "":
		return errors.New("--parts and --profiles need --peers")
	case f.Smoke:
		env.Size, env.Valkey, env.Etcd, f.Rounds = workload.Smoke, "", "", 1
	}
	if !f.Peers && f.Baseline != "" {
		list = []workload.Workload{workload.AgainstBaseline}
	}
	if f.Peers && (f.Parts || len(f.Workload) > 0) {
		list = slices.Concat(workload.Peers, workload.Parts)
	}
	if f.Peers && len(f.Workload) > 0 {
		list = append(list, workload.Cases)
	}
	env.Duration, env.Warmup = cmp.Or(f.Duration, env.Duration), cmp.Or(f.Warmup, env.Warmup)
	if f.Rounds < 1 {
		return fmt.Errorf("--rounds %d: give 1 or more", f.Rounds)
	}
	workloads, err := choose(list, f.Workload)
	if err != nil {
		return err
	}
	if env.Stiled, err = exec.LookPath(f.Stiled); err != nil {
		return fmt.Errorf("%w: build the node first (make build), or name it with --stiled", err)
	}
	if env.Echo, err = os.Executable(); err != nil {
		return err
	}
	if f.Peers {
		return f.comparePeers(ctx, env, workloads)
	}
	table, err := env.Measure(ctx, workloads, f.Rounds)
	if err != nil {
		return err
	}
	table.About = about(ctx, env.Stiled, env.Valkey, env.Etcd)
	table.Print(os.Stdout)
	if f.JSON == "" {
		return nil
	}
	return writeJSON(f.JSON, table)
}

func writeJSON(file string, table *workload.Table) error {
	content, err := json.MarshalIndent(table, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, content, 0o666)
}

func choose(list []workload.Workload, names []string) (chosen []workload.Workload, err error) {
	if len(names) == 0 {
		return list, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(list, func(w workload.Workload) bool { return w.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no workload %q: --help lists them", name)
		}
		chosen = append(chosen, list[i])
	}
	return chosen, nil
}

// about describes the machine, and the versions of the programs that exist.
func about(ctx context.Context, programs ...string) []string {
	lines := []string{fmt.Sprintf("%s/%s, %d processors", runtime.GOOS, runtime.GOARCH, runtime.NumCPU())}
	if info, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		if model := regexp.MustCompile(`model name\s*: (.+)`).FindSubmatch(info); model != nil {
			lines[0] += " (" + string(model[1]) + ")"
		}
	}
	for _, program := range programs {
		if out, err := exec.CommandContext(ctx, program, "--version").Output(); err == nil {
			first, _, _ := strings.Cut(string(out), "\n")
			lines = append(lines, first)
		}
	}
	return lines
}

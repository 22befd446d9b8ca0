// Stile-bench-compare measures Stile beside an echo server, Redis and etcd, and prints each
// figure with its aim. It starts all servers itself, on loopback, and stops them.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/stile-lock/stile/tools/bench/workload"
)

type flags struct {
	Workload []string `arg:"" optional:"" help:"Workloads to measure (all)."`

	Rounds   int           `default:"5" help:"How often to measure each workload (${default})."`
	Smoke    bool          `help:"One short round without Redis and etcd. It checks the answers; its figures mean little."`
	Duration time.Duration `help:"How long to measure each load (4s)."`
	Warmup   time.Duration `help:"How long to load before measuring (1s)."`
	JSON     string        `type:"path" placeholder:"FILE" help:"Also write the figures as JSON."`

	Stiled string `default:"bin/stiled" placeholder:"FILE" help:"The node (${default})."`
	Redis  string `default:"redis-server" placeholder:"FILE" help:"Redis; empty to leave it out (${default})."`
	Etcd   string `default:"etcd" placeholder:"FILE" help:"etcd; empty to leave it out (${default})."`
	Echo   string `hidden:"" help:"Be the echo server at this address."`
}

func main() {
	help := "Measures Stile beside an echo server, Redis and etcd. A wrong answer ends it with status 1; a missed aim does not.\n\nWorkloads:\n\n"
	for _, w := range workload.All {
		help += fmt.Sprintf("  %-12s %s\n", w.Name, w.Help)
	}
	var f flags
	k := kong.Parse(&f, kong.Name("stile-bench-compare"), kong.Description(help))
	if f.Echo != "" {
		k.FatalIfErrorf(workload.ServeEcho(f.Echo))
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	k.FatalIfErrorf(f.compare(ctx))
}

func (f *flags) compare(ctx context.Context) error {
	env := workload.Env{Size: workload.Full, Redis: f.Redis, Etcd: f.Etcd, Progress: os.Stderr}
	if f.Smoke {
		env.Size, env.Redis, env.Etcd, f.Rounds = workload.Smoke, "", "", 1
	}
	env.Duration, env.Warmup = cmp.Or(f.Duration, env.Duration), cmp.Or(f.Warmup, env.Warmup)
	if f.Rounds < 1 {
		return fmt.Errorf("--rounds %d: give 1 or more", f.Rounds)
	}
	workloads, err := choose(f.Workload)
	if err != nil {
		return err
	}
	if env.Stiled, err = exec.LookPath(f.Stiled); err != nil {
		return fmt.Errorf("%w: build the node first (make build), or name it with --stiled", err)
	}
	if env.Echo, err = os.Executable(); err != nil {
		return err
	}
	table, err := env.Measure(ctx, workloads, f.Rounds)
	if err != nil {
		return err
	}
	table.About = about(ctx, env.Stiled, env.Redis, env.Etcd)
	table.Print(os.Stdout)
	if f.JSON == "" {
		return nil
	}
	content, err := json.MarshalIndent(table, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(f.JSON, content, 0o666)
}

func choose(names []string) (chosen []workload.Workload, err error) {
	if len(names) == 0 {
		return workload.All, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(workload.All, func(w workload.Workload) bool { return w.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no workload %q: --help lists them", name)
		}
		chosen = append(chosen, workload.All[i])
	}
	return chosen, nil
}

// about describes the machine, and the versions of the programs that exist.
func about(ctx context.Context, programs ...string) []string {
	lines := []string{fmt.Sprintf("%s/%s, %d processors", runtime.GOOS, runtime.GOARCH, runtime.NumCPU())}
	for _, program := range programs {
		if out, err := exec.CommandContext(ctx, program, "--version").Output(); err == nil {
			first, _, _ := strings.Cut(string(out), "\n")
			lines = append(lines, first)
		}
	}
	return lines
}

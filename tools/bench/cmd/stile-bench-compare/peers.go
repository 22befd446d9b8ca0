package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/tools/bench/internal/workload"
)

// comparePeers measures one workload after the other, and keeps each one's figures. A failure
// does not stop the others.
func (f *flags) comparePeers(ctx context.Context, env workload.Env, workloads []workload.Workload) error {
	if f.RoundTrip <= 0 {
		return fmt.Errorf("--round-trip %v: give a positive time, such as 600us", f.RoundTrip)
	}
	if f.Redis == "" || f.Valkey == "" || f.Etcd == "" {
		return errors.New("--peers can't leave out Redis, Valkey or etcd: name only the workloads that you want")
	}
	if f.JSON != "" {
		return errors.New("--peers writes a JSON file for each workload: give --results instead of --json")
	}
	if len(f.Page) > 0 && f.Results == "" {
		return errors.New("--page needs --results, where the figures are kept")
	}
	env.Postgres = f.Postgres
	env.Python = f.Python
	env.Rust = f.Rust
	env.RoundTrip = f.RoundTrip
	env.Stile, env.Profiles = f.Stile, f.Profiles
	if f.PageOnly {
		if len(f.Page) == 0 {
			return errors.New("--page-only needs --page")
		}
		return errors.Join(f.writeKeptBlocks(workloads), f.writePage())
	}
	if !f.Busy && !f.Smoke {
		if err := workload.AwaitQuiet(); err != nil {
			return err
		}
	}
	var failed error
	peerFailed := false
	for _, w := range workloads {
		start := time.Now()
		if isPart(w) && !f.Busy && !f.Smoke {
			// The kernel may still be freeing the previous part's memory and files. If the machine stays busy, the figures say so.
			_ = workload.AwaitQuiet()
		}
		table, err := env.Measure(ctx, []workload.Workload{w}, f.Rounds)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil {
			table.About = about(ctx, env.Stiled)
			table.Print(os.Stdout)
			err = errors.Join(f.keep(w, table), f.writeBlock(w, table))
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			failed = errors.Join(failed, err)
			peerFailed = peerFailed || !isPart(w)
		}
		fmt.Fprintf(os.Stderr, "%s took %.0f s\n", w.Name, time.Since(start).Seconds())
	}
	onlyParts := !slices.ContainsFunc(workloads, func(w workload.Workload) bool { return !isPart(w) })
	if peerFailed || onlyParts || len(f.Page) == 0 {
		return failed
	}
	err := f.writePage()
	if errors.Is(err, errNotWritten) { // as expected after a part, or a short run
		fmt.Fprintln(os.Stderr, err)
		return failed
	}
	return errors.Join(failed, err)
}

func (f *flags) resultOf(w workload.Workload) string { return filepath.Join(f.Results, w.Name+".json") }

func (f *flags) keep(w workload.Workload, table *workload.Table) error {
	if f.Results == "" {
		return nil
	}
	if err := os.MkdirAll(f.Results, 0o777); err != nil {
		return err
	}
	return writeJSON(f.resultOf(w), table)
}

var errNotWritten = errors.New("the page is not written")

// writePage needs the kept figures of all workloads.
func (f *flags) writePage() error {
	var tables []*workload.Table
	var reasons []string
	for _, w := range workload.Peers {
		table := new(workload.Table)
		content, err := os.ReadFile(f.resultOf(w))
		if err == nil {
			err = json.Unmarshal(content, table)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			reasons = append(reasons, w.Name+" (no figures)")
		case err != nil:
			return fmt.Errorf("%s: %w", f.resultOf(w), err)
		case len(table.Doubts) > 0 && !f.Doubtful:
			reasons = append(reasons, w.Name+" ("+strings.Join(table.Doubts, ", ")+")")
		}
		tables = append(tables, table)
	}
	if len(reasons) > 0 {
		return fmt.Errorf("%w before these are measured: %s", errNotWritten, strings.Join(reasons, ", "))
	}
	if err := workload.WritePage(f.Page, tables); err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "wrote", strings.Join(f.Page, ", "), "and the chart")
	return nil
}

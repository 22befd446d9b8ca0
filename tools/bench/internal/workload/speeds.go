package workload

import (
	"fmt"

	"github.com/stile-lock/stile/tools/internal/load"
)

// The parts of the page that load nodes with the bare protocol, on 64 connections and with nonces.

// These figures of oneNode are only printed.
const (
	cpuAgainstValkey      = "CPU time per pair relative to Valkey"
	plainAgainstValkey    = "throughput relative to Valkey, without nonces"
	plainCPUAgainstValkey = "CPU time per pair relative to Valkey, without nonces"
)

func oneNode(r *round) {
	for _, depth := range []int{1, 64} {
		column := fmt.Sprint("depth ", depth)
		p := r.plan(nonces, 64, depth)
		echo := r.load(column+": echo", r.echo(), raw(load.Echo{}), p)
		stile := r.load(column+": Stile", r.async(1), nonces.raw(), p)
		valkey := r.load(column+": Valkey", r.valkey(), raw(load.Valkey{}), p)
		withoutNonces := r.load(column+": Stile without nonces", r.async(1), plain.raw(), r.plan(plain, 64, depth))
		r.run()
		r.cell("pairs/s", column, stile.rate)
		r.cell("throughput relative to Valkey", column, stile.rate/valkey.rate)
		r.cell("throughput relative to an echo server", column, stile.rate/echo.rate)
		r.cell("CPU time per pair, µs", column, stile.cpu)
		r.cell("CPU time per pair in Valkey, µs", column, valkey.cpu)
		r.cell(cpuAgainstValkey, column, stile.cpu/valkey.cpu)
		r.cell(plainAgainstValkey, column, withoutNonces.rate/valkey.rate)
		r.cell(plainCPUAgainstValkey, column, withoutNonces.cpu/valkey.cpu)
	}
}

func costOfHistory(r *round) {
	const on, off = "with the history", "with `--history off`"
	p := r.plan(nonces, 64, 64)
	with := r.load(on, r.async(1), nonces.raw(), p)
	without := r.load(off, r.async(1, "--history", "off"), nonces.raw(), p)
	r.run()
	for _, column := range []struct {
		name string
		*sample
	}{{on, with}, {off, without}} {
		r.cell("pairs/s at depth 64", column.name, column.rate)
		r.cell("CPU time per pair, µs", column.name, column.cpu)
		r.cell("relative CPU time, %", column.name, 100*column.cpu/without.cpu)
	}
}

func besideSync(r *round) {
	modes := []string{"sync", "quorum"}
	compare := func(row string, p load.Plan, figure func(*sample) float64) {
		var samples []*sample
		for _, mode := range modes {
			samples = append(samples, r.load(row+": "+mode, r.stile(3, "--replication", mode), nonces.raw(), p))
		}
		r.run()
		for i, mode := range modes {
			r.cell(row, mode+" mode", figure(samples[i]))
		}
	}
	for _, depth := range []int{1, 16} {
		compare(fmt.Sprint("pairs/s at depth ", depth), r.plan(nonces, 64, depth), func(s *sample) float64 { return s.rate })
	}
	paced := r.pacedPlan()
	compare("p99 latency at "+rounded(paced.Rate)+" pairs/s, ms", paced, func(s *sample) float64 { return s.p99 / 1e3 })
}

// pacedPlan is the open loop for the latency of quorum mode.
func (r *round) pacedPlan() load.Plan {
	p := r.plan(nonces, 64, 4)
	p.Rate = r.rate / 5
	return p
}

func besideGateway(r *round) {
	const column = "64 callers"
	r.loadOverHTTP(func(stile, etcd *sample) {
		r.cell("quorum mode over HTTP, pairs/s", column, stile.rate)
		r.cell("etcd through its HTTP gateway, pairs/s", column, etcd.rate)
		r.cell("throughput of quorum mode relative to etcd", column, stile.rate/etcd.rate)
	})
}

func calmAccount(r *round) {
	r.loadBesideFlood(func(mode way, quiet, rising, full *sample) {
		column := mode.name + " mode"
		r.cell("p99 latency without a flood, ms", column, quiet.p99/1e3)
		r.cell("p99 latency until the flooding account reaches its quotas, ms", column, rising.p99/1e3)
		r.cell("p99 latency after the flooding account has reached its quotas, ms", column, full.p99/1e3)
		r.cell("failed calls and lost connections", column, full.each)
	})
}

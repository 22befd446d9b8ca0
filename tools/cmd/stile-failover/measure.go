package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/internal/outage"
)

// The nodes run with their defaults, which these are.
const (
	heartbeat      = 200 * time.Millisecond
	failureTimeout = time.Second
)

// splitFor is how long a partition lasts after the other side has an active.
const splitFor = 1500 * time.Millisecond

type report struct {
	flags
	dir    string
	random *rand.Rand

	mu      sync.Mutex
	cluster *rig.Cluster // the one that runs
	closed  bool

	spans  []*span
	lost   []*lost
	split  *split
	missed int
}

type lost struct {
	rig.Lost
	name                       string
	sync                       bool
	worstGrants, worstReleases int
}

type split struct {
	rig.Counts
	grants, twice int
}

func (r *report) run() error {
	do := map[string]func() error{
		"kill": r.kill, "partition": r.partition, "pause": r.pause, "stop": r.stop,
		"lost":  func() error { return r.lose("replication async", false) },
		"sync":  func() error { return r.lose("replication sync", true) },
		"split": r.splitBrain,
	}
	for _, name := range r.Only {
		fmt.Fprintf(os.Stderr, "stile-failover: %s\n", name)
		err := do[name]()
		if err != nil && r.cluster != nil {
			err = fmt.Errorf("%s: %w\n%s", name, err, r.cluster.Logs())
		}
		r.end()
		if err != nil {
			return err
		}
	}
	return nil
}

// begin starts three nodes and waits until the first serves.
func (r *report) begin(relays bool, flags ...string) (*rig.Cluster, error) {
	dir, err := os.MkdirTemp(r.dir, "")
	if err != nil {
		return nil, err
	}
	c, err := rig.New(rig.Options{Binary: r.Stiled, Nodes: 3, Relays: relays, Dir: filepath.Join(dir), Flags: flags})
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	r.cluster = c
	closed := r.closed
	r.mu.Unlock()
	if closed {
		return nil, fmt.Errorf("interrupted")
	}
	if err := c.StartAll(); err != nil {
		return nil, err
	}
	_, err = c.WaitSettled(1, rig.Patience)
	return c, err
}

func (r *report) end() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cluster != nil {
		r.cluster.Close()
		r.cluster = nil
	}
}

func (r *report) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.end()
}

// sometime waits until a moment that has nothing to do with any heartbeat.
func (r *report) sometime() {
	time.Sleep(heartbeat + time.Duration(r.random.Int64N(int64(2*heartbeat))))
}

// watch is both ways of looking at a cluster.
type watch struct {
	prober *rig.Prober
	client outage.Caller
	stalls *rig.Stalls
}

func watchCluster(c *rig.Cluster, interval time.Duration) (*watch, error) {
	w := &watch{stalls: rig.WatchStalls(), prober: c.ProbeEvery(interval)}
	var err error
	w.client, err = outage.StartCaller(c, interval, client.Name("stile-failover"))
	return w, err
}

// measured is the figures of a time.
func (w *watch) measure(s *span, from time.Time) {
	to := time.Now()
	ops := w.client.Ops()
	s.stall = max(s.stall, w.stalls.Worst(from, to))
	s.probe = append(s.probe, rig.Gap(w.prober.Grants(), from, to))
	s.client = append(s.client, rig.Gap(rig.Grants(ops), from, to))
	for _, o := range ops {
		if o.Kind == rig.Acquire && o.Return.After(from) && !o.Return.After(to) {
			s.acquires++
			if o.Err != nil {
				s.failed++
			}
		}
	}
}

// after waits until both see grants again, and a moment longer.
func (w *watch) after() error {
	err := outage.AwaitGrants(context.Background(), rig.Patience, w.prober, w.client)
	time.Sleep(2 * heartbeat)
	return err
}

func (w *watch) end() {
	w.prober.Stop()
	w.client.Stop()
	w.stalls.Stop()
}

// rounds does the same again and again, each time to a new cluster: something
// happens to node 1, node 2 serves, node 1 comes back and gets the role again.
// In an old cluster it would get it later each time, as one that flaps.
func (r *report) rounds(name string, a aims, f outage.Failure) error {
	s, back := &span{name: name, aims: a}, &span{name: "  its return"}
	r.spans = append(r.spans, s, back)
	for range r.Rounds {
		c, err := r.begin(f.Relays, "--replication", r.Replication)
		if err != nil {
			return err
		}
		if err := r.round(c, s, back, f); err != nil {
			return err
		}
		if err := r.keep(c, s, back); err != nil {
			return err
		}
		r.end()
	}
	return nil
}

// keep writes the log of a round, with its figures on top.
func (r *report) keep(c *rig.Cluster, s, back *span) error {
	if r.Logs == "" {
		return nil
	}
	if err := os.MkdirAll(r.Logs, 0o755); err != nil {
		return err
	}
	var b strings.Builder
	for _, s := range []*span{s, back} {
		i := len(s.probe) - 1
		fmt.Fprintf(&b, "%s: %s without a grant, %s for the Go client\n", strings.TrimSpace(s.name), show(s.probe[i]), show(s.client[i]))
	}
	name := fmt.Sprintf("%s-%02d.log", strings.ReplaceAll(s.name, " ", "-"), len(s.probe))
	return os.WriteFile(filepath.Join(r.Logs, name), []byte(b.String()+c.Logs()+"\n"), 0o644)
}

func (r *report) round(c *rig.Cluster, s, back *span, f outage.Failure) error {
	w, err := watchCluster(c, r.Interval)
	if err != nil {
		return err
	}
	defer w.end()
	r.sometime()
	at := time.Now()
	if err := f.Cause(c); err != nil {
		return err
	}
	if _, err := c.WaitActive(2, rig.Patience); err != nil {
		return err
	}
	if err := w.after(); err != nil {
		return err
	}
	w.measure(s, at)
	at = time.Now()
	if err := f.Mend(c); err != nil {
		return err
	}
	if _, err := c.WaitSettled(1, rig.Patience); err != nil {
		return err
	}
	if err := w.after(); err != nil {
		return err
	}
	w.measure(back, at)
	return nil
}

func (r *report) kill() error {
	a := aims{probe: aim{150 * time.Millisecond, 500 * time.Millisecond}, client: aim{median: 30 * time.Millisecond}}
	if r.Replication == "quorum" {
		a = aims{probe: aim{median: 50 * time.Millisecond}}
	}
	return r.rounds("kill -9 of the active", a, outage.Kill)
}

func (r *report) stop() error {
	a := aims{probe: aim{worst: 50 * time.Millisecond}, client: aim{median: 10 * time.Millisecond}}
	if r.Replication == "quorum" {
		a = aims{probe: aim{median: 25 * time.Millisecond}}
	}
	return r.rounds("SIGTERM of the active", a, outage.Stop)
}

// silenceAims are for failures that only the failure timeout detects.
func (r *report) silenceAims() aims {
	if r.Replication == "quorum" {
		return aims{probe: aim{median: failureTimeout + 150*time.Millisecond}}
	}
	const limit = failureTimeout + 300*time.Millisecond
	return aims{probe: aim{worst: limit}, client: aim{median: limit}}
}

func (r *report) pause() error {
	return r.rounds("SIGSTOP of the active", r.silenceAims(), outage.Pause)
}

func (r *report) partition() error {
	return r.rounds("silent cut of the active from all", r.silenceAims(), outage.Partition)
}

// lose kills the active while it answers as fast as it can.
func (r *report) lose(name string, sync bool) error {
	flags := []string{"--replication=async"}
	if sync {
		flags = []string{"--replication=sync"}
	}
	l := &lost{name: name, sync: sync}
	r.lost = append(r.lost, l)
	for i := range r.Rounds {
		c, err := r.begin(false, flags...)
		if err != nil {
			return err
		}
		b, err := rig.StartBulk(c.Node(1), fmt.Sprintf("bulk/%d", i), 4, 32)
		if err != nil {
			return err
		}
		r.sometime()
		c.Node(1).Kill()
		b.Wait()
		if _, err := c.WaitActive(2, rig.Patience); err != nil {
			return err
		}
		got, err := b.Lost(c.Node(2))
		if err != nil {
			return err
		}
		l.Add(got)
		l.worstGrants, l.worstReleases = max(l.worstGrants, got.LostGrants), max(l.worstReleases, got.LostReleases)
		r.end()
	}
	return nil
}

// splitBrain has clients on both sides of a partition use the same resource.
func (r *report) splitBrain() error {
	s := new(split)
	r.split = s
	for i := range r.Rounds {
		c, err := r.begin(true)
		if err != nil {
			return err
		}
		resource := new(rig.Resource)
		load := func(addrs string, opts ...client.Option) (*rig.Load, error) {
			l := &rig.Load{
				Addrs: addrs, Workers: 4, Keys: 3, Prefix: fmt.Sprintf("split/%d/", i), Hold: 5 * time.Millisecond,
				Lease: 500 * time.Millisecond, RetryFor: rig.Patience, Options: opts, Resource: resource,
			}
			return l, l.Start()
		}
		// These are on the side of node 1, whatever the relays do.
		one, err := load(c.Node(1).Listen)
		if err != nil {
			return err
		}
		r.sometime()
		c.Net.Partition([]int{1}, []int{rig.Clients, 2, 3})
		if _, err = c.WaitActive(2, rig.Patience); err != nil {
			return err
		}
		other, err := load(c.Node(2).Advertise + "," + c.Node(3).Advertise)
		if err != nil {
			return err
		}
		time.Sleep(splitFor)
		c.Net.Heal()
		_, err = c.WaitSettled(1, rig.Patience)
		ops := append(one.Stop(), other.Stop()...)
		if err != nil {
			return err
		}
		grants := rig.Grants(ops)
		s.grants += len(grants)
		seen := map[uint64]bool{}
		for _, g := range grants {
			if seen[g.Token] {
				s.twice++
			}
			seen[g.Token] = true
		}
		n := resource.Count()
		s.Writes, s.Stale, s.Backwards = s.Writes+n.Writes, s.Stale+n.Stale, s.Backwards+n.Backwards
		s.Overlaps, s.Overlapped = s.Overlaps+n.Overlaps, s.Overlapped+n.Overlapped
		r.end()
	}
	return nil
}

package service

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/stile-lock/stile/protocol/invariants"
	"github.com/stile-lock/stile/server/internal/core/contract"
	"github.com/stile-lock/stile/server/internal/serving/node"
)

// TestAllocsOfAWholeNode counts what the whole node allocates for an acquire
// and a release in steady state, over real connections: nothing.
func TestAllocsOfAWholeNode(t *testing.T) {
	if raceEnabled || invariants.Enabled {
		t.Skip("a checked build allocates")
	}
	next := uint64(100_000_000) // nine digits all the time
	n := node.New(node.Config{Config: with(), Tokens: func() (uint64, bool) { next++; return next, true }})
	defer n.Shutdown(context.Background())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go n.Serve(l)
	a, b := tcp(t, l), tcp(t, l)

	for _, tt := range []struct {
		name string
		step func()
	}{
		{"uncontended", func() {
			a.write("A some/key 0 30\n")
			a.releaseOf("some/key")
		}},
		{"grant to the next waiter", func() {
			a.write("A some/key 0 30\n")
			a.read()
			b.write("A some/key 0 30\n")
			// After the pong, the acquire of b is in the queue.
			b.write("P x\n")
			b.read()
			a.sendRelease("some/key")
			a.read()
			b.releaseOf("some/key")
		}},
		{"keep", func() {
			a.write("A some/key 0 30\n")
			a.read()
			a.line = append(append(append(a.line[:0], "K some/key "...), a.token...), " 30\n"...)
			a.send()
			a.read()
			a.sendRelease("some/key")
			a.read()
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for range 2000 {
				tt.step()
			}
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			const rounds = 5000
			for range rounds {
				tt.step()
			}
			runtime.ReadMemStats(&after)
			// The runtime itself allocates now and then.
			if per := float64(after.Mallocs-before.Mallocs) / rounds; per > 0.02 {
				t.Errorf("%.3f allocations a round", per)
			}
		})
	}
}

// With default settings, the way to the disk and back allocates nothing either. Only the upkeep of each second does.
func TestAllocsOfANodeThatStoresItsTable(t *testing.T) {
	if raceEnabled || invariants.Enabled {
		t.Skip("a checked build allocates")
	}
	a := tcp(t, startAlone(t))
	a.nc.SetDeadline(time.Now().Add(time.Minute))
	allocs := testing.AllocsPerRun(500, func() {
		a.write("A some/key 0 30\n")
		a.releaseOf("some/key")
	})
	if allocs > 0 {
		t.Errorf("%.0f allocations for an acquire and its release", allocs)
	}
}

// TestAllocsOfACluster checks that replication allocates for a batch of changes, not for each change.
// Every collection of that garbage would scan the whole lock table.
func TestAllocsOfACluster(t *testing.T) {
	if raceEnabled || invariants.Enabled {
		t.Skip("a checked build allocates")
	}
	for name, mode := range map[string]contract.Durability{"sync": contract.Disk, "quorum": contract.Quorum} {
		t.Run(name, func(t *testing.T) {
			// With one processor, the size of a batch does not depend on the machine.
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
			l, active := startPair(t, mode)
			a := tcp(t, l)
			a.nc.SetDeadline(time.Now().Add(time.Minute))
			a.write("A some/key 0 60\n")
			a.read()
			keep := fmt.Appendf(nil, "K some/key %s 60\n", a.token)
			answers := bufio.NewScanner(a.nc)
			// How many entries of the quorum log the changes of a round take is up to the disk and the scheduler.
			round := func(changes int) (allocs, entries float64) {
				const rounds = 20
				a.line = bytes.Repeat(keep, changes)
				before := lastEntry(t, mode, active)
				allocs = testing.AllocsPerRun(rounds, func() {
					a.send()
					for range changes {
						if !answers.Scan() || answers.Bytes()[0] != 'K' {
							t.Fatalf("received %q, %v", answers.Bytes(), answers.Err())
						}
					}
				})
				return allocs, float64(lastEntry(t, mode, active)-before) / (rounds + 1) // one round warms up
			}
			const batch = 2000
			perEntry, _ := round(1)
			allocs, entries := round(batch)
			if allocs > entries*perEntry+batch/4 || entries > batch/20 || perEntry > batch/4 {
				t.Errorf("%.0f allocations for %d changes in %.1f entries, and %.0f for one change", allocs, batch, entries, perEntry)
			}
		})
	}
}

// lastEntry returns the index of the last entry in the quorum log, 0 in other modes.
func lastEntry(t *testing.T, mode contract.Durability, s *Service) (index int) {
	t.Helper()
	if mode != contract.Quorum {
		return 0
	}
	if _, err := fmt.Sscanf(s.Status().Position, "%d/%d", new(int), &index); err != nil {
		t.Fatal(err)
	}
	return index
}

// wire is a client's connection that allocates nothing.
type wire struct {
	t     *testing.T
	nc    net.Conn
	in    [4096]byte
	token []byte // of the last grant read
	line  []byte
}

func tcp(t *testing.T, l net.Listener) *wire {
	t.Helper()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return &wire{t: t, nc: nc}
}

func (w *wire) write(line string) {
	w.line = append(w.line[:0], line...)
	w.send()
}

func (w *wire) send() {
	if _, err := w.nc.Write(w.line); err != nil {
		w.t.Fatal(err)
	}
}

// read reads one line, and keeps the token if it is a grant.
func (w *wire) read() {
	got := 0
	for got == 0 || w.in[got-1] != '\n' {
		n, err := w.nc.Read(w.in[got:])
		if err != nil && err != io.EOF || n == 0 {
			w.t.Fatal(fmt.Errorf("reading: %w", err))
		}
		got += n
	}
	if line := w.in[:got]; line[0] == 'A' {
		line = line[len("A some/key "):]
		w.token = append(w.token[:0], line[:bytes.IndexByte(line, ' ')]...)
	} else if line[0] == 'E' {
		w.t.Fatalf("received %q", line)
	}
}

func (w *wire) sendRelease(key string) {
	w.line = append(append(append(w.line[:0], "R "...), key...), ' ')
	w.line = append(append(w.line, w.token...), '\n')
	w.send()
}

// releaseOf reads a grant and releases the key.
func (w *wire) releaseOf(key string) {
	w.read()
	w.sendRelease(key)
	w.read()
}

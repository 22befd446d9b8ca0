package workload

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/internal/load"
)

// holding is a cluster that can hold so many locks, and those of a client beside them.
func (r *round) holding(locks, nodes int, flags ...string) server {
	return r.stile(nodes, append(flags, "--max-held", fmt.Sprint(locks+100_000))...)
}

func locksColumn(locks int) string { return rounded(float64(locks)) + " locks" }

// looking measures what it costs to look at a node with a large table.
func looking(r *round) {
	for _, locks := range []int{r.held, 10 * r.held} {
		column := locksColumn(locks)
		r.queue(column, r.holding(locks, 1, "--replication", "async"), func(t *trial) error {
			err := t.fill(nonces, locks, forever)
			if err != nil {
				return err
			}
			time.Sleep(r.Duration) // a collection that the filling has begun is not the scrape's
			r.cell("memory of the node, MiB", column, resident(t.node.Pid())/mebibyte)
			err = r.scrape(t, column)
			if err != nil || locks > r.held {
				return err
			}
			return r.listKeys(t, column, locks)
		})
		r.run()
	}
}

// scrape reads /metrics once. A client goes on for a while, because the scrape may have caused a collection.
func (r *round) scrape(t *trial, column string) error {
	sessions, err := t.open(nonces, 1)
	if err != nil {
		return err
	}
	pid := t.node.Pid()
	// This sets the peak to the present size: see proc(5).
	err = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
	if err != nil {
		return err
	}
	before := resident(pid)
	var took time.Duration
	scraped := make(chan error, 1)
	go func() {
		began := time.Now()
		err := readMetrics(t.node)
		took = time.Since(began)
		time.Sleep(r.Duration)
		scraped <- err
	}()
	longest, err := sessions[0].longestWait(scraped)
	if err != nil {
		return err
	}
	r.cell("duration of a scrape of `/metrics`, ms", column, milliseconds(took))
	r.cell("growth of the node's memory during the scrape, %", column, max(0, 100*(peakResident(pid)/before-1)))
	r.cell("longest wait of a client during the scrape, ms", column, milliseconds(longest))
	return nil
}

func readMetrics(n *rig.Node) error {
	client := http.Client{Timeout: 2 * time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + n.Admin + "/metrics")
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Body)
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("/metrics is answered with %s", response.Status)
	}
	return errors.Join(err, response.Body.Close())
}

// longestWait runs a pair every millisecond until the channel has a result, and returns the time of
// the slowest pair. Each pair has a new key, so that the pairs meet every shard of the table.
func (s *session) longestWait(done <-chan error) (longest time.Duration, err error) {
	for i := 0; ; i++ {
		key := fmt.Append(nil, "stile-bench/wait/", i)
		began := time.Now()
		s.acquire(key, forever())
		err = s.expect(protocol.OpAcquire)
		if err != nil {
			return 0, err
		}
		s.Out = protocol.AppendRelease(s.Out, key, s.token)
		err = s.expect(protocol.OpRelease)
		if err != nil {
			return 0, err
		}
		longest = max(longest, time.Since(began))
		select {
		case err = <-done:
			return longest, err
		case <-time.After(time.Millisecond):
		}
	}
}

// listKeys runs `stile keys` for all locks. It reads the peak of the program's memory while the
// program prints, because the figure of wait4 includes the memory of this process.
func (r *round) listKeys(t *trial, column string, locks int) error {
	cmd := exec.CommandContext(t.ctx, r.Stile, "keys", "--admin", t.node.Admin, "--limit", fmt.Sprint(locks))
	cmd.Env = rig.Environ()
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	began := time.Now()
	err = cmd.Start()
	if err != nil {
		return fmt.Errorf("%w: build stile first (make build), or name it with --stile", err)
	}
	peak := math.NaN()
	listed := 0
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if !strings.Contains(lines.Text(), "stile-bench/held") {
			continue
		}
		if listed%batch == 0 {
			now := peakResident(cmd.Process.Pid)
			if !math.IsNaN(now) { // the program ends before its last lines are read
				peak = now
			}
		}
		listed++
	}
	err = errors.Join(lines.Err(), cmd.Wait())
	if err != nil {
		return fmt.Errorf("stile keys: %w", err)
	}
	if listed != locks {
		return fmt.Errorf("%w: stile keys lists %d of %d keys", load.ErrWrong, listed, locks)
	}
	r.cell("time for `stile keys` to list all keys, s", column, time.Since(began).Seconds())
	r.cell("memory of `stile keys`, MiB", column, peak/mebibyte)
	return nil
}

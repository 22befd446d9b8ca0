package workload

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/ports"
	"github.com/stile-lock/stile/tools/internal/load"
)

const mebibyte = 1 << 20

// resident returns the bytes of a process's resident set, or NaN.
func resident(pid int) float64 { return statusBytes(pid, "VmRSS") }

// peakResident returns the most bytes that a process's resident set has had, or NaN.
func peakResident(pid int) float64 { return statusBytes(pid, "VmHWM") }

func statusBytes(pid int, field string) float64 {
	content, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // without the file, the field is missing
	_, rest, _ := strings.Cut(string(content), "\n"+field+":")
	var kibibytes float64
	_, err := fmt.Sscan(rest, &kibibytes)
	if err != nil {
		return math.NaN()
	}
	return kibibytes * 1024
}

func memoryOfEach(r *round) {
	httpAddr, err := ports.Addr("127.0.0.1")
	if err != nil {
		r.fail(err)
		return
	}
	defer ports.Free(httpAddr)
	keys := r.queue("held keys", r.async(1), func(t *trial) error {
		return t.memoryPer(r.held, func() error { return t.fill(nonces, r.held, forever) })
	})
	valkey := r.queue("keys of Valkey", r.valkey(), func(t *trial) error {
		return t.memoryPer(r.held, func() error { return t.fillValkey(r.held) })
	})
	waiters := r.queue("waiters", r.async(1), func(t *trial) error { return t.memoryPerWaiter(nonces, r.waiters) })
	overHTTP := r.queue("waiters over HTTP", r.async(1, "--http", httpAddr), func(t *trial) error {
		count := r.idle / 5
		return t.memoryPer(count, func() error { return t.waitOverHTTP(httpAddr, count) })
	})
	idle := r.queue("idle connections", r.async(1), func(t *trial) error {
		return t.memoryPer(r.idle, func() error { return t.openIdle(nonces, r.idle) })
	})
	r.run()
	r.cell("a held lock with a 24-byte key", "bytes", keys.each)
	r.cell("the same lock in Valkey", "bytes", valkey.each)
	r.cell("a waiting request", "bytes", waiters.each)
	r.cell("a request that waits over HTTP", "bytes", overHTTP.each)
	r.cell("an idle connection", "bytes", idle.each)
}

// fillValkey sets the keys of fill as a lock does: with an expiry, and a random value of 16 bytes.
func (t *trial) fillValkey(keys int) error {
	c, err := load.Dial(t.ctx, t.node.Listen)
	if err != nil {
		return err
	}
	answers := bufio.NewReader(c)
	for first := 0; first < keys; first += batch {
		count := min(batch, keys-first)
		for i := range count {
			c.Out = fmt.Appendf(c.Out, "SET %s %s NX PX %d\r\n", heldKey(first+i), rand.Text()[:16], forever().Milliseconds())
		}
		err = c.Flush()
		if err != nil {
			return err
		}
		for range count {
			answer, err := answers.ReadString('\n')
			if err != nil {
				return err
			}
			if answer != "+OK\r\n" {
				return fmt.Errorf("%w: %q to SET", load.ErrWrong, answer)
			}
		}
	}
	return nil
}

// waitOverHTTP holds a key, and returns when so many requests wait for it, each on its own connection.
func (t *trial) waitOverHTTP(addr string, count int) error {
	err := t.fill(plain, 1, forever)
	if err != nil {
		return err
	}
	const body = `{"wait": 60}`
	const request = "POST /v1/locks/%s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
	for range count {
		c, err := load.Dial(t.ctx, addr)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c, request, heldKey(0), addr, len(body), body)
		if err != nil {
			return err
		}
	}
	_, err = rig.Until(time.Minute, "all requests over HTTP wait", func() (bool, error) {
		status, err := t.node.Status()
		return err == nil && status.Waiting == count, t.ctx.Err()
	})
	return err
}

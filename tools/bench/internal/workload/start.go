package workload

import (
	"bufio"
	"fmt"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/tools/internal/load"
)

// startsAfterRenewals is enough for the files to reach their greatest size, and to be written anew.
const startsAfterRenewals = 5

// dialect has the requests of one server, as lines. Each has an answer of one line.
type dialect struct {
	acquire func(key []byte, number int) string
	renew   func(key []byte, grant string) string
	// These are the beginnings of the answers.
	granted, renewed string
}

var (
	ofStile = dialect{
		acquire: func(key []byte, number int) string { return fmt.Sprintf("A %s -1 3600 n%021d\n", key, number) },
		renew: func(key []byte, grant string) string {
			return fmt.Sprintf("K %s %s 3600\n", key, strings.Fields(grant)[2])
		},
		granted: "A ", renewed: "K ",
	}
	ofValkey = dialect{
		acquire: func(key []byte, number int) string {
			return fmt.Sprintf("SET %s n%021d NX PX 3600000\r\n", key, number)
		},
		renew:   func(key []byte, _ string) string { return fmt.Sprintf("PEXPIRE %s 3600000\r\n", key) },
		granted: "+OK", renewed: ":1",
	}
)

// startAndMemory compares one default node with Valkey on disk. Both hold a million locks.
func startAndMemory(r *round) {
	for _, side := range []struct {
		name string
		server
		dialect
	}{{stileAlone, r.holding(r.held, 1), ofStile}, {valkeyOnDisk.name, onDisk(r.Valkey, 1), ofValkey}} {
		r.queue(side.name, side.server, func(t *trial) error {
			grants, err := t.ask(r.held, side.granted, func(i int) string { return side.acquire(heldKey(i), i) })
			if err != nil {
				return err
			}
			r.cell("memory, MiB", side.name, resident(t.node.Pid())/mebibyte)
			slowest, err := t.slowestStart(side.dialect, grants)
			r.cell("slowest start after `kill -9`, ms", side.name, milliseconds(slowest))
			return err
		})
	}
	r.run()
}

// slowestStart renews all locks, kills the server and starts it, several times. A start ends with the first renewal.
func (t *trial) slowestStart(d dialect, grants []string) (slowest time.Duration, err error) {
	renewal := func(i int) string { return d.renew(heldKey(i), grants[i]) }
	for range startsAfterRenewals {
		_, err = t.ask(len(grants), d.renewed, renewal)
		if err != nil {
			return 0, err
		}
		t.node.Kill()
		began := time.Now()
		err = t.node.Launch()
		if err != nil {
			return 0, err
		}
		_, err = rig.Until(largePatience, "the server renews a lock", func() (bool, error) {
			_, err := t.ask(1, d.renewed, renewal)
			return err == nil, t.ctx.Err()
		})
		if err != nil {
			return 0, err
		}
		slowest = max(slowest, time.Since(began))
	}
	return slowest, nil
}

// ask sends so many requests on a new connection, and returns their answers, which must all begin with want.
func (t *trial) ask(count int, want string, request func(i int) string) (answers []string, err error) {
	c, err := load.Dial(t.ctx, t.node.Listen)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	lines := bufio.NewReader(c)
	for len(answers) < count {
		end := min(len(answers)+batch, count)
		for i := len(answers); i < end; i++ {
			c.Out = append(c.Out, request(i)...)
		}
		err = c.Flush()
		if err != nil {
			return nil, err
		}
		for len(answers) < end {
			answer, err := lines.ReadString('\n')
			if err != nil {
				return nil, err
			}
			if !strings.HasPrefix(answer, want) {
				return nil, fmt.Errorf("%w: %q to %q", load.ErrWrong, answer, request(len(answers)))
			}
			answers = append(answers, answer)
		}
	}
	return answers, nil
}

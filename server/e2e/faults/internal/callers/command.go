package callers

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/server/e2e/faults/internal/judge"
)

// CommandCaller is the name of the caller that runs stile.
const CommandCaller = "stile"

// Command runs jobs under stile lock and stile once.
type Command struct {
	*Target
	Program    string
	SecretFile string
}

// Worker returns the caller's activities.
func (c *Command) Worker() Worker {
	return Worker{Caller: CommandCaller, Pause: 200 * time.Millisecond, Activities: []Activity{
		{"lock", c.lock}, {"several keys", c.severalKeys}, {"once", c.once},
	}}
}

func (c *Command) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.Program, args...)
	cmd.Env = append(rig.Environ(), c.environment(CommandCaller, c.SecretFile, c.addrs())...)
	cmd.Stderr = new(bytes.Buffer)
	cmd.WaitDelay = time.Second // the watchdog of a killed stile has its pipes too
	return cmd
}

// faultStatuses are the exit statuses that a fault can cause: busy, no server, and lost.
var faultStatuses = []int{121, 122, 123}

// succeeded judges how stile has ended.
func (c *Command) succeeded(ctx context.Context, cmd *exec.Cmd, began time.Time, err error) bool {
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return true
	}
	if ctx.Err() == nil && !slices.Contains(faultStatuses, cmd.ProcessState.ExitCode()) {
		c.reportOdd(CommandCaller, began, "stile %s: %v: %s", cmd.Args[1], err, cmd.Stderr)
	}
	return false
}

func (c *Command) lock(ctx context.Context, random *rand.Rand) bool {
	return c.hold(ctx, random, []string{pick(random, lockKeys)})
}

func (c *Command) severalKeys(ctx context.Context, random *rand.Rand) bool {
	return c.hold(ctx, random, twoKeys(random))
}

// job prints its tokens, and proves that it still runs when its input ends.
const job = `echo "${STILE_TOKENS:-$STILE_TOKEN}"; read -r _; echo running`

func (c *Command) hold(ctx context.Context, random *rand.Rand, keys []string) bool {
	value := c.unique(CommandCaller)
	args := []string{"lock", keys[0], "--wait", wait.String(), "--lease", lease.String(), "--value", value}
	for _, key := range keys[1:] {
		args = append(args, "--also", key)
	}
	cmd := c.command(ctx, append(args, "--", "sh", "-c", job)...)
	asked := time.Now()
	input, output, err := start(cmd)
	if err != nil {
		return c.succeeded(ctx, cmd, asked, err)
	}

	// Without a grant the output ends at once, and there are no tokens.
	tokens, _ := output.ReadString('\n')
	got := time.Now()
	work(random)
	ranUntil := time.Now()
	_ = input.Close()
	proof, _ := output.ReadString('\n')
	if proof == "" {
		ranUntil = got
	}
	// A stalled machine can't end the job in time, so only the first lease is certain.
	leaseEnd := slices.MinFunc([]time.Time{ranUntil, asked.Add(lease)}, time.Time.Compare)
	for i, text := range strings.Fields(tokens) {
		token, err := strconv.ParseUint(text, 10, 64)
		if err != nil || i >= len(keys) {
			c.Record.Report(judge.OddAnswer, CommandCaller, asked, "the job for %v got the tokens %q", keys, tokens)
			break
		}
		c.Record.AddGrant(&judge.Grant{Caller: CommandCaller, Key: keys[i], Token: token, Value: value, Asked: asked, Got: got, LeaseEnd: leaseEnd})
	}
	return c.succeeded(ctx, cmd, asked, cmd.Wait()) && tokens != ""
}

func start(cmd *exec.Cmd) (io.Closer, *bufio.Reader, error) {
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, nil, err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, nil, err
	}
	return input, bufio.NewReader(output), cmd.Start()
}

func (c *Command) once(ctx context.Context, _ *rand.Rand) bool {
	o := judge.Once{Caller: CommandCaller, Key: c.onceKey(), Period: oncePeriod, Lease: onceLease, Asked: time.Now()}
	cmd := c.command(ctx, "once", o.Key, fmt.Sprint("--every=", o.Period), fmt.Sprint("--lease=", o.Lease), fmt.Sprint("--wait=", wait), "--", "echo", judge.Ran)
	output, err := cmd.Output()
	o.Done = time.Now()
	succeeded := c.succeeded(ctx, cmd, o.Asked, err)
	switch {
	case !succeeded:
		o.Result = judge.Failed
	case strings.Contains(string(output), judge.Ran):
		o.Result = judge.Ran
	default:
		o.Result = judge.Busy // or skipped: the exit status is the same
	}
	c.Record.AddOnce(o)
	return succeeded
}

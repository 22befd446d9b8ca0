package holder

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// Process is a holder that has its key.
type Process struct {
	Token uint64

	cmd    *exec.Cmd
	steps  io.Writer
	output output
}

// Start returns when a new process holds the key. The environment variables configure its client.
// The context limits only the start.
func Start(ctx context.Context, key string, env ...string) (*Process, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &Process{cmd: exec.Command(program, argument, key)}
	p.cmd.Env = append(rig.Environ(), env...)
	p.cmd.Stdout, p.cmd.Stderr = &p.output, &p.output
	p.steps, err = p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	err = p.Await(ctx, holding, 1)
	if err == nil {
		_, rest, _ := strings.Cut(p.output.String(), holding)
		_, err = fmt.Sscan(rest, &p.Token)
	}
	if err != nil {
		p.Kill()
		return nil, err
	}
	return p, nil
}

// Await waits until the holder has written a text so many times.
func (p *Process) Await(ctx context.Context, text string, times int) error {
	for strings.Count(p.output.String(), text) < times {
		if ctx.Err() != nil {
			return fmt.Errorf("the holder has not written %q %d times:\n%s", text, times, &p.output)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

// Do returns when the holder has taken its one step.
func (p *Process) Do(ctx context.Context, step string) error {
	if _, err := fmt.Fprintln(p.steps, step); err != nil {
		return err
	}
	return p.Await(ctx, done, 1)
}

// Signal sends a signal to the holder.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Kill ends the holder as kill -9 does, unless it has ended already.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// output is what a holder has written.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

package rig

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"
)

// Patience is the timeout for events that must happen. It only affects how long a
// failing test takes.
const Patience = 15 * time.Second

// maxLines is how many lines of its log are kept of one node of a cluster.
const maxLines = 5000

// Process is a running program, in a process group of its own.
type Process struct {
	Cmd  *exec.Cmd
	done chan struct{} // closed when the process has exited and its log is read

	began, end time.Time

	mu    sync.Mutex
	lines []string
}

// Environ is the environment without the settings of Stile.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "STILE_") })
}

// launch starts a command, and keeps the first lines of its stderr. What the caller has set of Env, SysProcAttr and
// Stderr stays.
func launch(cmd *exec.Cmd, keep int) (*Process, error) {
	if cmd.Env == nil {
		cmd.Env = Environ()
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = ownGroup()
	}
	var stderr io.Reader = strings.NewReader("")
	if cmd.Stderr == nil {
		var err error
		if stderr, err = cmd.StderrPipe(); err != nil {
			return nil, err
		}
	}
	p := &Process{Cmd: cmd, done: make(chan struct{}), began: time.Now()}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		defer close(p.done)
		in := bufio.NewScanner(stderr)
		in.Buffer(nil, math.MaxInt)
		for in.Scan() {
			p.mu.Lock()
			if len(p.lines) < keep {
				p.lines = append(p.lines, in.Text())
			}
			p.mu.Unlock()
		}
		cmd.Wait()
		p.end = time.Now()
	}()
	return p, nil
}

// Lines returns what the process has written to stderr so far.
func (p *Process) Lines() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.lines)
}

// log is Lines, with the times of the start and the end.
func (p *Process) log() []string {
	const clock = "15:04:05.000"
	ended := p.ended()
	log := append([]string{fmt.Sprintf("-- started as process %d at %s", p.Cmd.Process.Pid, p.began.Format(clock))}, p.Lines()...)
	if ended {
		log = append(log, fmt.Sprintf("-- ended at %s: %v", p.end.Format(clock), p.Cmd.ProcessState))
	}
	return log
}

// find returns the first line of the log that has the text, or "".
func (p *Process) find(text string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.lines, func(line string) bool { return strings.Contains(line, text) }); i >= 0 {
		return p.lines[i]
	}
	return ""
}

func (p *Process) said(text string) bool { return p.find(text) != "" }

// WaitFor waits until a line of stderr has the text, and returns the line.
func (p *Process) WaitFor(text string, limit time.Duration) (line string, err error) {
	_, err = Until(limit, fmt.Sprintf("process %d writes %q", p.Cmd.Process.Pid, text), func() (bool, error) {
		ended := p.ended() // first, as the last lines come with the end
		if line = p.find(text); line == "" && ended {
			return false, fmt.Errorf("the process ended, %v, and never wrote %q", p.Cmd.ProcessState, text)
		}
		return line != "", nil
	})
	return line, err
}

func (p *Process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

func (p *Process) signal(s os.Signal) { p.Cmd.Process.Signal(s) }

// kill ends the process and whatever it started.
func (p *Process) kill() {
	killGroup(p.Cmd.Process)
	<-p.done
}

// Kill ends the process as kill -9 does, unless it has ended, and waits for that.
func (p *Process) Kill() {
	if !p.ended() { // or its id may belong to another process by now
		p.kill()
	}
}

// Wait waits for the end and returns the exit status, -1 for a signal.
func (p *Process) Wait(limit time.Duration) (int, error) {
	select {
	case <-p.done:
		return p.Cmd.ProcessState.ExitCode(), nil
	case <-time.After(limit):
		return 0, fmt.Errorf("process %d runs on after %v", p.Cmd.Process.Pid, limit)
	}
}

// Run runs a program that is expected to end by itself, and returns its exit
// status and what it wrote to stderr.
func Run(limit time.Duration, name string, args ...string) (status int, stderr string, err error) {
	p, err := launch(exec.Command(name, args...), maxLines)
	if err != nil {
		return 0, "", err
	}
	defer p.kill()
	status, err = p.Wait(limit)
	stderr = strings.Join(p.log(), "\n")
	if err != nil {
		err = fmt.Errorf("%w:\n%s", err, stderr)
	}
	return status, stderr, err
}

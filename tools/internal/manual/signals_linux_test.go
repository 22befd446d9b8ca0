package manual

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
)

// A stop is a way in which a script is told to end.
type stop struct {
	signal  syscall.Signal
	toGroup bool // as Ctrl+C and systemd do; otherwise the signal goes to the script's process alone
}

var stops = []stop{{syscall.SIGTERM, false}, {syscall.SIGTERM, true}, {syscall.SIGINT, false}, {syscall.SIGINT, true}}

// A background is a script that runs while the test goes on.
type background struct {
	pid   int
	ended chan outcome // when all processes have closed the script's output
}

func (m *machine) start(t *testing.T, script string, variables ...string) background {
	t.Helper()
	cmd := m.command(t.Context(), script, variables...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	var output strings.Builder
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	ok(t, cmd.Start())
	b := background{cmd.Process.Pid, make(chan outcome, 1)}
	go func() {
		_ = cmd.Wait() // the status tells
		b.ended <- outcome{cmd.ProcessState.ExitCode(), output.String()}
	}()
	return b
}

func (b background) send(t *testing.T, s stop) {
	t.Helper()
	target := b.pid
	if s.toGroup {
		target = -b.pid
	}
	ok(t, syscall.Kill(target, s.signal))
}

func (b background) wait(t *testing.T) outcome {
	t.Helper()
	await(t, "the script ends", func() bool { return len(b.ended) == 1 })
	return <-b.ended
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	_, err := rig.Until(repeatLimit, what, func() (bool, error) { return holds(), nil })
	ok(t, err)
}

// awaitFile waits until a stand-in has made the file.
func (m *machine) awaitFile(t *testing.T, name string) {
	t.Helper()
	await(t, "the file "+name+" exists", func() bool {
		_, err := os.Stat(filepath.Join(m.dir, name))
		return err == nil
	})
}

func (m *machine) awaitWaiter(t *testing.T) {
	t.Helper()
	await(t, "the script waits", func() bool { return strings.Contains(m.run(t, `stile holder -v "$KEY"`).output, "1 waiting") })
}

// endStall lets the stand-in go on that the variable STALLS names. Nothing may have run during the stall.
func (m *machine) endStall(t *testing.T) {
	t.Helper()
	time.Sleep(100 * time.Millisecond) // for a release that comes too early
	early := m.takeRuns(t)
	if early != "" {
		t.Errorf("[%s] ran beside the step that stalls", early)
	}
	ok(t, os.Remove(filepath.Join(m.dir, "stalled")))
}

// testSignals stops each script during its first step, and while it waits for its key.
func testSignals(t *testing.T, programs string) {
	if signal.Ignored(syscall.SIGINT) {
		// A shell can't trap a signal that it has inherited as ignored, as from a test in the background.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGINT)
	}
	var running sync.WaitGroup
	defer running.Wait()
	run := func(name string, s script) {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				m := newMachine(t, programs, s.key, strings.Fields(s.work))
				for _, how := range stops {
					wantStepToEnd(t, m, s, how)
					wantNoWorkAfterAStoppedWait(t, m, s, how)
				}
			})
		})
	}
	for name, s := range scripts(t, programs) {
		if !strings.Contains(s.text, "stile acquire") {
			run(name, script{"exec " + strings.TrimPrefix(s.text, "exec "), s.key, s.work})
			continue
		}
		for _, shell := range []string{"sh", "bash"} {
			run(name+" in "+shell, script{saved(s.text, shell+" script"), s.key, s.work})
		}
	}
}

func wantStepToEnd(t *testing.T, m *machine, s script, how stop) {
	t.Helper()
	step := strings.Fields(s.work)[0]
	b := m.start(t, s.text, "STALLS="+step)
	m.awaitFile(t, "stalled")
	b.send(t, how)
	m.endStall(t)
	m.wantStopped(t, b, step, fmt.Sprintf("after %+v during the work", how))
}

func wantNoWorkAfterAStoppedWait(t *testing.T, m *machine, s script, how stop) {
	t.Helper()
	if strings.Contains(s.text, "--no-wait -c") {
		return // this script never waits
	}
	token := m.run(t, `stile acquire "$KEY" --lease 1h`).output
	b := m.start(t, s.text)
	m.awaitWaiter(t)
	b.send(t, how)
	if !strings.Contains(s.text, "stile acquire") {
		// The signal must reach stile before the grant does. A shell, however, goes on waiting for its step.
		await(t, "stile ends", func() bool { return len(b.ended) == 1 })
	}
	m.want(t, `stile release "$KEY" --token `+token, 0, nil)
	m.wantStopped(t, b, "", fmt.Sprintf("after %+v during the wait", how))
}

// wantStopped checks that the script fails, has run only these steps, and leaves its key free.
func (m *machine) wantStopped(t *testing.T, b background, steps, when string) {
	t.Helper()
	got := b.wait(t)
	ran := m.takeRuns(t)
	if got.status == 0 || ran != steps {
		t.Fatalf("%s, it ran [%s] and exited with %d, want [%s] and a failure:\n%s", when, ran, got.status, steps, got.output)
	}
	// A node can grant the key before it notices that the waiter has left, so the release may still be on its way.
	next := m.run(t, `stile lock "$KEY" --wait 10s true`)
	if next.status != 0 {
		t.Fatalf("%s, the key stays held: %s\n%s", when, next.output, got.output)
	}
}

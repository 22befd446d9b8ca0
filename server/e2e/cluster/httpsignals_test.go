//go:build unix

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/need"
)

// A stopRequest is a way in which a program is told to end.
type stopRequest struct {
	signal  syscall.Signal
	toGroup bool // as Ctrl+C and systemd do; otherwise the signal goes to the program's process alone
}

// eachStopRequest runs a test side by side for both signals and both targets.
func eachStopRequest(t *testing.T, name string, test func(*testing.T, stopRequest)) {
	t.Helper()
	if signal.Ignored(syscall.SIGINT) {
		// An interpreter doesn't handle a signal that it has inherited as ignored, as from a test in the background.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGINT)
	}
	var running sync.WaitGroup
	for _, how := range []stopRequest{{syscall.SIGTERM, false}, {syscall.SIGTERM, true}, {syscall.SIGINT, false}, {syscall.SIGINT, true}} {
		running.Go(func() {
			t.Run(fmt.Sprintf("%s %+v", name, how), func(t *testing.T) { test(t, how) })
		})
	}
	running.Wait()
}

// A stoppable is an example that runs against a scripted server, in a directory of its own.
type stoppable struct {
	process *rig.Process
	server  *scripted
	dir     string
}

func startStoppable(t *testing.T, language, program string, c recipeCase) stoppable {
	t.Helper()
	server := startScripted(t, c, nil)
	path := saveExample(t, language, program, server.URL)
	cmd := exec.Command(need.Program(t, language), path)
	cmd.Dir = filepath.Dir(path)
	cmd.Env = append(rig.Environ(), "no_proxy=*", "LOCKS_URL="+server.URL)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return stoppable{rig.Spawn(t, cmd), server, cmd.Dir}
}

func (s stoppable) send(t *testing.T, how stopRequest) {
	t.Helper()
	target := s.process.Cmd.Process.Pid
	if how.toGroup {
		target = -target
	}
	ok(t, syscall.Kill(target, how.signal))
}

// stopDuringStep signals the example while its step waits for the removal of the file stalled.
func (s stoppable) stopDuringStep(t *testing.T, how stopRequest) {
	t.Helper()
	stalled := filepath.Join(s.dir, "stalled")
	until(t, "the step begins", func() bool {
		_, err := os.Stat(stalled)
		return err == nil
	})
	s.send(t, how)
	time.Sleep(200 * time.Millisecond) // for a release that comes too early
	if strings.Contains(s.server.requests(), "DELETE") {
		t.Error("it has released the lock during its step")
	}
	ok(t, os.Remove(stalled))
}

// wantEnd waits until all processes of the example have ended. requests is a regular expression.
func (s stoppable) wantEnd(t *testing.T, requests string) {
	t.Helper()
	status, err := s.process.Wait(rig.Patience)
	ok(t, err)
	got := s.server.requests()
	if status == 0 || !regexp.MustCompile("^"+requests+"$").MatchString(got) {
		t.Errorf("it sends %q and ends with status %d, want %q and a failure", got, status, requests)
	}
}

// stallingStep is a shell command that ignores the signals.
const stallingStep = `sh -c 'trap "" INT TERM; : >stalled; while [ -e stalled ]; do sleep 0.02; done'`

func TestTheShellExampleStopsAtASignal(t *testing.T) {
	t.Parallel()
	pasted := strings.Replace(httpExamples(t)["sh"], "# show the holder", "\n"+stallingStep, 1)
	inFile := strings.TrimSuffix(strings.TrimPrefix(pasted, "(\n"), ")\n")
	for _, shell := range []string{"sh", "bash"} {
		eachStopRequest(t, shell+" during the work", func(t *testing.T, how stopRequest) {
			s := startStoppable(t, shell, inFile, recipeCase{})
			s.stopDuringStep(t, how)
			s.wantEnd(t, "POST GET DELETE ")
		})
		eachStopRequest(t, shell+" in parentheses", func(t *testing.T, how stopRequest) {
			s := startStoppable(t, shell, pasted+"exit 1\n", recipeCase{})
			s.stopDuringStep(t, how)
			if how.toGroup {
				s.wantEnd(t, "POST GET DELETE ")
			} else { // the subshell gets no signal, and finishes under the lock
				s.wantEnd(t, "POST GET (PUT )?DELETE ")
			}
		})
		eachStopRequest(t, shell+" during the wait", func(t *testing.T, how stopRequest) {
			// A signal to the group ends curl, which cancels the acquire. Otherwise the script must give its grant back.
			delay, requests := 2*time.Second, "POST DELETE "
			if how.toGroup {
				delay, requests = time.Minute, "POST "
			}
			s := startStoppable(t, shell, inFile, recipeCase{acquire: []reply{after(delay, granted(30, 30))}})
			until(t, "it waits", func() bool { return s.server.requests() != "" })
			s.send(t, how)
			s.wantEnd(t, requests)
		})
	}
}

// phpHandlers are what a PHP program needs, so that a signal doesn't end it at once.
const phpHandlers = `<?php
pcntl_async_signals(true);
pcntl_signal(SIGTERM, fn () => exit(1));
pcntl_signal(SIGINT, fn () => exit(1));
`

// It runs alone, because so many interpreters would stall the nodes of other tests.
func TestThePHPAndRubyExamplesStopAtASignal(t *testing.T) {
	examples := httpExamples(t)
	// In both languages a signal interrupts a sleep. So these steps are a program, and the cleanup of a step.
	for language, program := range map[string]string{
		"php": strings.NewReplacer("<?php\n", phpHandlers, "sleep(1)", "system(<<<'END'\n"+stallingStep+"\nEND)").Replace(examples["php"]),
		"ruby": strings.Replace(examples["ruby"], "sleep 1\n",
			"File.write('stalled', '')\nsleep\nensure\nsleep 0.02 while File.exist?('stalled')\n", 1),
	} {
		eachStopRequest(t, language+" during the work", func(t *testing.T, how stopRequest) {
			s := startStoppable(t, language, program, recipeCase{lease: 60})
			s.stopDuringStep(t, how)
			s.wantEnd(t, "POST (PUT )?DELETE ")
		})
		eachStopRequest(t, language+" during the wait", func(t *testing.T, how stopRequest) {
			s := startStoppable(t, language, program, recipeCase{acquire: []reply{after(50*time.Millisecond, waits)}})
			until(t, "it waits", func() bool { return len(s.server.arrivals()) > 1 })
			s.send(t, how)
			s.wantEnd(t, waitCancelled)
		})
	}
}

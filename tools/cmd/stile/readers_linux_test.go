package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A process that only finishes its input does so under the lock, and nothing is said of it.
func TestReadersFinishUnderTheLock(t *testing.T) {
	n := startNode(t)
	for name, c := range map[string]struct{ line, warning string }{
		"just-forked":  {line: `echo done > >(cat >$OUT)`},
		"a-pipeline":   {line: `echo done | tee >(gzip | (sleep 0.3; gunzip >$OUT)) >/dev/null`},
		"exec":         {line: `exec > >(sleep 0.3; tee $OUT); echo done`},
		"closed-input": {line: `echo done > >(read -r line; exec <&-; sleep 0.3; echo $line >$OUT)`},
		"past-grace": {
			line:    `echo done > >(SECONDS=0; while ((SECONDS < 5)); do :; done; cat >$OUT)`,
			warning: "has finished its input",
		},
		"a-writer-is-left": {
			line:    `exec > >(sort >$OUT); echo done; sleep 60 &`,
			warning: "sending them SIGTERM",
		},
		"a-deaf-writer-is-left": {
			line:    `exec > >(sort >$OUT); echo done; trap '' TERM; sleep 60 &`,
			warning: "sending them SIGTERM",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "out")
			// The standard output of stile stays open in no leftover, so the run ends with stile.
			r := run(t, append(n.env(), "OUT="+file), "lock", name, "--grace", "2s", "--", "bash", "-c", "exec >/dev/null 2>&1; "+c.line)
			r.want(t, 0, c.warning)
			text, _ := os.ReadFile(file)
			if string(text) != "done\n" || c.warning == "" && r.stderr != "" {
				t.Errorf("the output is %q\n%s", text, r.stderr)
			}
		})
	}
}

// An idle reader gets no signal, so a daemon can go on writing to it. The other leftovers are ended.
func TestAnIdleReaderStays(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for name, other := range map[string]string{"alone": "", "beside-a-leftover": "</dev/null", "beside-a-closed-input": "<&-"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			daemon, daemonFile := jobScript(t, "exec 3>&1")
			leftover, leftoverFile := jobScript(t, "trap '' TERM")
			readerFile := filepath.Join(t.TempDir(), "reader")
			line := fmt.Sprintf("exec 2>/dev/null > >(echo $BASHPID >%s; exec cat >/dev/null); setsid -f sh %s", readerFile, daemon)
			if other != "" {
				line += fmt.Sprintf("; sh %s %s & until [ -s %s ]; do sleep 0.01; done", leftover, other, leftoverFile)
			}
			p := begin(t, n.env(), "lock", name, "--grace", "300ms", "--", "bash", "-c", line)
			awaitJob(t, daemonFile)
			reader := awaitJob(t, readerFile)
			p.end(t, 20*time.Second).result().want(t, 0, "keeps running without the lock")
			if !alive(reader) {
				t.Errorf("the reader was ended\n%s", p.stderr())
			}
			if other != "" && alive(awaitJob(t, leftoverFile)) {
				t.Errorf("the leftover runs without the lock\n%s", p.stderr())
			}
		})
	}
}

// The end of an interrupted pipeline reads from a pipe too, but it must not work beside the next holder.
func TestAReaderOfAStoppedJobIsEnded(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	type test struct {
		victim string
		signal syscall.Signal
		status int
	}
	atOnce(t, map[string]test{
		"stile-interrupted": {victim: "$PPID", signal: syscall.SIGINT, status: 1},
		"command-killed":    {victim: "$$", signal: syscall.SIGKILL, status: 137},
	}, func(t *testing.T, name string, c test) {
		script, pidFile := jobScript(t, "trap '' INT")
		line := fmt.Sprintf("trap 'exit 1' INT; echo %s >$0.victim; echo | sh $0 & wait", c.victim)
		p := begin(t, n.env(), "lock", name, "--grace", "300ms", "--", "sh", "-c", line, script)
		reader := awaitJob(t, pidFile)
		signalTo(t, pids(t, script+".victim", 1)[0], c.signal)
		p.end(t, 20*time.Second).result().want(t, c.status)
		if alive(reader) {
			t.Errorf("the reader runs without the lock\n%s", p.stderr())
		}
	})
}

// Every leftover inherits the input of stile, which makes no reader of it.
func TestAnInheritedPipeMakesNoReader(t *testing.T) {
	n := startNode(t)
	line := "echo | " + stile + " lock inner --lease 1h --grace 10m -- bash -c 'sleep 60 <&0 &'"
	run(t, n.env(), "lock", "outer", "-c", line).want(t, 0, "sending them SIGTERM")
}

// A job that cleans up after SIGTERM gets no second one, whatever else happens to stile.
func TestOneStopIsOneSIGTERM(t *testing.T) {
	n := startNode(t)
	send := func(signals ...syscall.Signal) func(*testing.T, int) {
		return func(t *testing.T, pid int) {
			for _, s := range signals {
				signalTo(t, pid, s)
			}
		}
	}
	killBoth := func(t *testing.T, pid int) {
		guard := guardOf(t, pid)
		signalTo(t, pid, syscall.SIGSTOP) // so that it starts no other watchdog
		signalTo(t, guard, syscall.SIGKILL)
		signalTo(t, pid, syscall.SIGKILL)
	}
	term, kill, nothing := send(syscall.SIGTERM), send(syscall.SIGKILL), send()
	for name, c := range map[string]struct {
		line        string
		first, then func(*testing.T, int)
	}{
		"killed":           {"-- sh", kill, nothing},
		"both-killed":      {"-- sh", killBoth, nothing},
		"then-killed":      {"-- sh", term, kill},
		"then-both-killed": {"-- sh", term, killBoth},
		"then-max-hold":    {"--max-hold 3s -- sh", term, nothing},
		"stopped":          {"--lease 4s -- sh", send(syscall.SIGSTOP), send(syscall.SIGCONT)},
		"nested":           {"-- " + stile + " lock nested/inner -- sh", kill, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "job")
			noError(t, os.WriteFile(file, []byte(stubbornJob), 0o600))
			p := begin(t, n.env(), strings.Fields("lock "+name+" --grace 2s "+c.line+" "+file)...)
			job := awaitJob(t, file+".pid")
			c.first(t, p.cmd.Process.Pid)
			within(t, 10*time.Second, "the job gets SIGTERM", func() bool { return signalsOf(file) > 0 })
			c.then(t, p.cmd.Process.Pid)
			if strings.Contains(name, "both") {
				time.Sleep(500 * time.Millisecond) // for a signal that must not come
			} else {
				within(t, 20*time.Second, "the job is killed", func() bool { return !alive(job) })
			}
			if signalsOf(file) != 1 {
				t.Errorf("the job has got SIGTERM %d times\n%s", signalsOf(file), p.stderr())
			}
		})
	}
}

// A leftover that has had SIGTERM gets no second one while stile waits for a reader.
func TestALeftoverBesideAReaderGetsOneSIGTERM(t *testing.T) {
	n := startNode(t)
	for name, flags := range map[string]string{"killed": "", "max-hold": "--max-hold 4s"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "job")
			noError(t, os.WriteFile(file, []byte(stubbornJob), 0o600))
			line := `exec > >(cat >/dev/null); sh $0 & until [ -s $0.pid ]; do sleep 0.01; done`
			p := begin(t, n.env(), append(strings.Fields("lock "+name+" --grace 5s "+flags+" -- bash -c"), line, file)...)
			job := awaitJob(t, file+".pid")
			within(t, 10*time.Second, "the leftover gets SIGTERM", func() bool { return signalsOf(file) > 0 })
			if flags == "" {
				signalTo(t, p.cmd.Process.Pid, syscall.SIGKILL)
			}
			within(t, 20*time.Second, "the leftover is killed", func() bool { return !alive(job) })
			if signalsOf(file) != 1 {
				t.Errorf("the leftover has got SIGTERM %d times\n%s", signalsOf(file), p.stderr())
			}
		})
	}
}

// signalsOf returns how often the stubbornJob in a file has got SIGTERM.
func signalsOf(file string) int {
	text, _ := os.ReadFile(file + ".signals") // it is missing before the first one
	return strings.Count(string(text), "TERM")
}

//go:build linux

package main

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// One machine leads at a time: the next when the command ends, when stile is
// killed, and when it is told to end.
func TestLead(t *testing.T) {
	n := startNode(t)
	const lease = 3 * time.Second
	candidates := map[string]*process{}
	for _, name := range []string{"a", "b", "c"} {
		candidates[name] = begin(t, n.env(), "lead", "boss", "--lease", lease.String(), "-c",
			`trap 'exit 0' TERM; trap 'exit 5' USR1; echo leads $STILE_TOKEN; while :; do sleep 0.02; done`)
	}
	terms := func() (all int) {
		for _, p := range candidates {
			all += strings.Count(p.stdout(), "leads")
		}
		return all
	}
	leader := ""
	next := func(after int) (took time.Duration) {
		t.Helper()
		begun, before := time.Now(), map[string]int{}
		for name, p := range candidates {
			before[name] = strings.Count(p.stdout(), "leads")
		}
		within(t, 20*time.Second, "one leads", func() bool { return terms() > after })
		for name, p := range candidates {
			if strings.Count(p.stdout(), "leads") > before[name] || leader == "" && strings.Contains(p.stdout(), "leads") {
				leader = name
			}
		}
		time.Sleep(50 * time.Millisecond)
		if got := terms(); got != after+1 {
			t.Fatalf("%d terms, want %d", got, after+1)
		}
		return time.Since(begun)
	}
	next(0)
	// The command ends with a status of its own: the next one leads.
	signalTo(t, candidates[leader].cmd.Process.Pid, syscall.SIGUSR1)
	next(1)
	if p := candidates[leader]; strings.Count(p.stdout(), "leads") != 1 {
		t.Errorf("%s leads again before the others", leader)
	}
	// Its machine dies, and the watchdog with it.
	guard := guardOf(t, candidates[leader].cmd.Process.Pid)
	signalTo(t, guard, syscall.SIGSTOP)
	signalTo(t, candidates[leader].cmd.Process.Pid, syscall.SIGKILL)
	signalTo(t, guard, syscall.SIGKILL)
	if took := next(2); took < lease/3 {
		t.Errorf("the next one leads %v after a death, with a lease of %v", took, lease)
	}
	// It is told to end, and so are those who wait.
	for _, p := range candidates {
		select {
		case <-p.done:
		default:
			signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
			p.end(t, 10*time.Second).result().want(t, 0)
		}
	}
	if held, waiting, _ := n.count(t); held != 0 || waiting != 0 {
		t.Errorf("%d held, %d waiting", held, waiting)
	}
}

// What another try would only repeat ends it, and what a server may mend is told.
func TestLeadFails(t *testing.T) {
	n := startNode(t)
	run(t, n.env(), "lead", "no key", "true").want(t, 125, "bad key")
	run(t, n.env(), "lead", "k", "--", "no-such-command").want(t, 127)
	n.kill()
	p := begin(t, n.env(), "lead", "k", "--retry-for", "100ms", "true")
	within(t, 10*time.Second, "it tells that no server answers", func() bool { return strings.Contains(p.stderr(), n.addr) })
	signalTo(t, p.cmd.Process.Pid, syscall.SIGINT)
	p.end(t, 5*time.Second).result().want(t, 1000+int(syscall.SIGINT))
}

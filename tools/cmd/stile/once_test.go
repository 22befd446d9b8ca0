//go:build linux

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

// Five crontabs run a job once in a period, and say nothing.
func TestOnce(t *testing.T) {
	n := startNode(t)
	ran := filepath.Join(t.TempDir(), "ran")
	var all []*process
	for range 5 {
		all = append(all, begin(t, n.env(), "once", "nightly", "--every", "24h", "--wait", "1ms", "-c", "echo x >>"+ran))
	}
	for _, p := range all {
		r := p.end(t, 20*time.Second).result()
		if r.want(t, 0); r.stdout+r.stderr != "" {
			t.Errorf("it says %q", r.stdout+r.stderr)
		}
	}
	if b, _ := os.ReadFile(ran); string(b) != "x\n" {
		t.Errorf("it ran %q", b)
	}
	run(t, n.env(), "once", "nightly", "--every", "24h", "--wait", "0s", "-E", "9", "-v", "true").want(t, 9, "nothing to do: stile@", "for the period until")
	// The period ends, and somebody who is early waits for that.
	run(t, n.env(), "once", "often", "--every", "2s", "true").want(t, 0)
	run(t, n.env(), "once", "often", "--every", "day", "--zone", "Europe/Madrid", "-c", "echo again").want(t, 0, "again")
}

func TestOnceWithALongPeriod(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"async", "sync", "quorum"} {
		n := startNode(t, "--replication", mode)
		for _, period := range []string{"week", "month", "8928h"} {
			run(t, n.env(), "once", period, "--every", period, "-c", "echo done").want(t, 0, "done")
		}
		run(t, n.env(), "once", "8928h", "--every", "8928h", "-E", "9", "true").want(t, 9)
		run(t, n.env(), "once", "rare", "--every", "8929h", "true").want(t, 125, "8928h0m0s at most")
	}
}

// The next that asks runs what has failed, was killed, or could not be started.
func TestOnceFails(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--max-cluster-version", "4") // so that --max-lease limits the period
	noProgram := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(noProgram, []byte("#!/does/not/exist\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		status int
		args   []string
		say    string
	}{
		{3, []string{"-c", "exit 3"}, ""},
		{128 + 9, []string{"-c", "kill -9 $$"}, ""},
		{124, []string{"--max-hold", "50ms", "--", "sleep", "60"}, "--max-hold"},
		{127, []string{"--", noProgram}, "can't start"},
		{125, []string{"--every", "week", "--zone", zoneBeforeSunday(), "--", "true"}, "the servers' --max-lease to 168h"},
		{125, []string{"--every", "25h", "--", "true"}, "24h0m0s at most"},
		{125, []string{"--every", "daily", "--", "true"}, "day"},
		{125, nil, "no command"},
	} {
		run(t, n.env(), append([]string{"once", "k", "--every", "24h"}, test.args...)...).want(t, test.status, test.say)
	}
	file := filepath.Join(t.TempDir(), "pids")
	p := begin(t, n.env(), "once", "k", "--every", "24h", "--lease", "3s", "-c", fmt.Sprintf(`echo $$ >>%s; sleep 60`, file))
	pids(t, file, 1)
	waits := begin(t, n.env(), "once", "k", "--every", "24h", "--wait", "1m", "-c", "echo took over")
	within(t, 10*time.Second, "one waits", func() bool { _, w, _ := n.count(t); return w == 1 })
	signalTo(t, p.cmd.Process.Pid, syscall.SIGKILL)
	waits.end(t, 20*time.Second).result().want(t, 0, "took over")
	run(t, n.env(), "once", "k", "--every", "24h", "--wait", "0s", "-c", "echo again").want(t, 0)

	// A signal ends the wait.
	run(t, n.env(), "acquire", "busy").want(t, 0)
	run(t, n.env(), "once", "busy", "--every", "4s", "--wait", "0s", "-v", "false").want(t, 0, "holds it as a lock")
	waits = begin(t, n.env(), "once", "busy", "--every", "24h", "--wait", "1m", "true")
	within(t, 10*time.Second, "one waits", func() bool { _, w, _ := n.count(t); return w == 1 })
	signalTo(t, waits.cmd.Process.Pid, syscall.SIGTERM)
	waits.end(t, 5*time.Second).result().want(t, 128+int(syscall.SIGTERM))
	n.kill()
	run(t, n.env(), "once", "k", "--every", "24h", "--retry-for", "100ms", "true").want(t, 122, n.addr)
}

// zoneBeforeSunday returns a time zone in which at least 26 hours of the week are left. On a Sunday
// the rest of the week fits into a lease of 24 hours.
func zoneBeforeSunday() string {
	day := time.Now().In(time.FixedZone("", 14*60*60)).Weekday()
	if day == time.Saturday || day == time.Sunday {
		return "Etc/GMT+12"
	}
	return "Etc/GMT-14"
}

// A shutdown in the middle of the job leaves the period open, whatever the job's handler does.
func TestOnceAfterASignal(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	p := begin(t, n.env(), "once", "k", "--every", "24h", "-c", `trap "exit 0" TERM; echo runs; while :; do sleep 0.05; done`)
	within(t, 20*time.Second, "the command runs", func() bool { return p.stdout() != "" })
	signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
	p.end(t, 20*time.Second).result().want(t, 128+int(syscall.SIGTERM), "does not count as done")
	run(t, n.env(), "once", "k", "--every", "hour", "-c", "echo again").want(t, 0, "again")

	// SIGUSR1 asks dd for a report, and stops nothing.
	p = begin(t, n.env(), "once", "reports", "--every", "24h", "-c", `trap "exit 0" USR1; echo runs; while :; do sleep 0.05; done`)
	within(t, 20*time.Second, "the command runs", func() bool { return p.stdout() != "" })
	signalTo(t, p.cmd.Process.Pid, syscall.SIGUSR1)
	p.end(t, 20*time.Second).result().want(t, 0)
	run(t, n.env(), "once", "reports", "--every", "24h", "false").want(t, 0)
}

// Without a server the record is sent until the lease ends, or until a signal comes.
func TestOnceIsNotRecorded(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	goOn := filepath.Join(t.TempDir(), "go-on")
	job := fmt.Sprintf(`trap "exit 0" TERM; echo runs; while ! test -e %s; do sleep 0.02; done; echo ends`, goOn)
	short := begin(t, n.env(), "once", "short", "--every", "24h", "--lease", "3s", "-c", job)
	long := begin(t, n.env(), "once", "long", "--every", "24h", "--lease", "1h", "--retry-for", "100ms", "-c", job)
	within(t, 20*time.Second, "the commands run", func() bool { return short.stdout() != "" && long.stdout() != "" })
	n.kill()
	err := os.WriteFile(goOn, nil, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	within(t, 20*time.Second, "the command ends", func() bool { return strings.Contains(long.stdout(), "ends") })
	short.end(t, 20*time.Second).result().want(t, 123, "the job ran, but that is not recorded")
	signalTo(t, long.cmd.Process.Pid, syscall.SIGTERM)
	long.end(t, 20*time.Second).result().want(t, 123, "the job ran, but that is not recorded")
}

func TestOnceNamesTheCommandThatEndsALongerPeriod(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	const key = "-it's;$HOME"
	once := func(period string) result {
		return run(t, n.env(), "once", "--every", period, "--", key, "--", "echo", "ran")
	}
	once("24h").want(t, 0)
	same := once("24h")
	if same.stdout+same.stderr != "" {
		t.Errorf("the same period gives %+v; want no output", same)
	}
	shorter := once("minute")
	shorter.want(t, 125, "the record of a longer period")
	_, command, _ := strings.Cut(shorter.stderr, "run: stile ")
	run(t, n.env(), "lock", "other", "--", "sh", "-c", `"$0" `+command, stile).want(t, 0)
	again := once("minute")
	if shorter.stdout != "" || again.stdout != "ran\n" {
		t.Errorf("the job gives %+v, and after the printed command %+v; want it to run only then", shorter, again)
	}
}

func TestOnceWarnsOfAClock(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	record := "once until=" + time.Now().Add(48*time.Hour).UTC().Format("2006-01-02T15:04:05.000Z") + " by=ahead@host:1"
	run(t, n.env(), "acquire", "k", "--lease", "1h", "--value", record).want(t, 0)
	run(t, n.env(), "once", "k", "--every", "15 minutes", "false").want(t, 0, "the clock of this machine or of ahead@host:1 is off by 4")
}

func TestOnceBlamesNoClockForALeaseThatAnOutageHasExtended(t *testing.T) {
	t.Parallel()
	env := startNode(t).env()
	record := "once until=" + time.Now().Add(30*time.Minute).UTC().Format("2006-01-02T15:04:05.000Z") + " by=right@host:1"
	run(t, env, "acquire", "k", "--lease", "31m", "--value", record).want(t, 0)
	skipped := run(t, env, "once", "k", "--every", "1h", "false")
	skipped.want(t, 0)
	if skipped.stderr != "" {
		t.Errorf("stile says %q; want nothing", skipped.stderr)
	}
}

func TestOnceTakesOverFromADeadHolder(t *testing.T) {
	t.Parallel()
	env := startNode(t).env()
	acquired(t, env, "k", "--lease", "7s")
	run(t, env, "once", "k", "--every", "1h", "--wait", "0", "-E", "9", "true").want(t, 9)
	run(t, env, "once", "k", "--every", "1h", "-E", "9", "echo", "ran").want(t, 0, "ran")
}

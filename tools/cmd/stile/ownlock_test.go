//go:build linux

package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const ownLockLine = `: the job that started this command is a holder of "k", and locks are not reentrant` + "\n"

// A nesting is a command line with one stile inside another. Each has a node of its own.
type nesting struct {
	before []string // commands that take other locks first
	line   string
}

func (c nesting) begin(t *testing.T, n *node) *process {
	t.Helper()
	for _, command := range c.before {
		run(t, n.env(), strings.Fields(command+" --lease 1h")...).want(t, 0)
	}
	return begin(t, n.env(), strings.Fields(strings.ReplaceAll(c.line, "stile", stile))[1:]...)
}

// The cases wait side by side, because each wait takes seconds.
func TestWaitForOwnLockIsReported(t *testing.T) {
	t.Parallel()
	jobs := map[*process]string{}
	for keys, cases := range map[string][]nesting{
		"k": {
			{line: "stile lock k -- stile lock k -- true"},
			{line: "stile lock k -- stile acquire k"},
			{line: "stile lock k -- stile lead k -- true"},
			{line: "stile lock k -- stile once k --every 1h --wait 10m -- true"},
			{line: "stile lead k -- stile lock k -- true"},
			{line: "stile once k --every 1h -- stile lock k -- true"},
			{line: "stile lock a --also k -- stile lock k -- true"},
			{line: "stile lock k -- stile lock a -- stile lock b -- stile lock k -- true"},
			{line: "stile lock k --shared -- stile lock k -- true"},
			{line: "stile lock k --share 2 -- stile lock k --share 2 -- stile lock k --share 2 -- true"},
		},
		"a k": {{line: "stile lock k -- stile lock a --also k -- true"}},
	} {
		for _, c := range cases {
			jobs[c.begin(t, startNode(t))] = `stile: still waiting for "` + keys + `"` + ownLockLine
		}
	}
	for p, want := range jobs {
		within(t, time.Minute, "a line from "+p.cmd.String(), func() bool { return p.stderr() != "" })
		if got := p.stderr(); got != want {
			t.Errorf("%v said %q, want %q", p.cmd, got, want)
		}
		signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
		p.end(t, time.Minute)
	}
}

// While an older reader holds the key, the writer doesn't wait for its own job alone.
func TestWaitForOwnLockIsReportedAfterAnOlderReader(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	token := strings.TrimSpace(run(t, n.env(), "acquire", "k", "--shared", "--lease", "1h").stdout)
	p := nesting{line: "stile lock k --shared -- stile lock k -- true"}.begin(t, n)
	within(t, time.Minute, "the writer waits", func() bool { _, waiting, _ := n.count(t); return waiting == 1 })
	run(t, n.env(), "release", "k", "--token", token).want(t, 0)
	within(t, time.Minute, "the line", func() bool { return strings.HasSuffix(p.stderr(), ownLockLine) })
	signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
	p.end(t, time.Minute).result().want(t, 128+int(syscall.SIGTERM))
}

func TestOtherWaitsOfAJobAreNotReported(t *testing.T) {
	t.Parallel()
	other := startNode(t)
	run(t, other.env(), "acquire", "k", "--lease", "1h").want(t, 0)
	const wait = " --wait 4s -- true" // longer than the time before the first look
	statuses := map[*process]int{}
	for status, cases := range map[int][]nesting{
		0: {
			{line: "stile lock k --shared -- stile lock k --shared -- sleep 4"},
			{line: "stile lock k --share 2 -- stile lock k --share 2 -- sleep 4"},
		},
		121: {
			{line: "stile lock k -- stile lock k --quiet" + wait},
			{line: "stile lock k -- stile lock k --addrs " + other.addr + wait},
			{before: []string{"acquire z"}, line: "stile lock k -- stile lock z" + wait},
			{before: []string{"acquire z"}, line: "stile lock k --shared -- stile lock k --shared --also z" + wait},
		},
	} {
		for _, c := range cases {
			statuses[c.begin(t, startNode(t))] = status
		}
	}
	// These commands have the environment of a job that has ended, as a daemon has.
	for _, c := range []struct{ job, next string }{{"lock k", "acquire k --lease 1h"}, {"once k --every 1h", "holder k"}} {
		n := startNode(t)
		file := filepath.Join(t.TempDir(), "environment")
		run(t, n.env(), append(strings.Fields(c.job), "-c", "env >"+file)...).want(t, 0)
		run(t, n.env(), strings.Fields(c.next)...).want(t, 0)
		environment, err := os.ReadFile(file)
		noError(t, err)
		statuses[begin(t, strings.Split(strings.TrimSpace(string(environment)), "\n"), strings.Fields("lock k"+wait)...)] = 121
	}
	for p, status := range statuses {
		r := p.end(t, time.Minute).result()
		r.want(t, status)
		if strings.Contains(r.stderr, "still waiting") {
			t.Errorf("%v: %s", p.cmd, r.stderr)
		}
	}
}

//go:build linux

package main

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Three clients share the key. When one dies, the next waiter takes its place.
func TestShare(t *testing.T) {
	n := startNode(t)
	file := filepath.Join(t.TempDir(), "pids")
	args := []string{"lock", "pool", "--share", "3", "--lease", "3s", "-c", "echo $$ >>" + file + "; sleep 60"}
	var holders []*process
	for range 3 {
		holders = append(holders, begin(t, n.env(), args...))
	}
	pids(t, file, 3)
	run(t, n.env(), "lock", "pool", "--share", "3", "--no-wait", "true").want(t, 121)
	next := begin(t, n.env(), args...)
	within(t, 10*time.Second, "the next one waits", func() bool { _, w, _ := n.count(t); return w == 1 })
	signalTo(t, holders[1].cmd.Process.Pid, syscall.SIGKILL)
	pids(t, file, 4)
	for _, p := range []*process{holders[0], holders[2], next} {
		signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
		p.end(t, 10*time.Second).result().want(t, 128+int(syscall.SIGTERM))
	}
	if held, waiting, _ := n.count(t); held != 0 || waiting != 0 {
		t.Errorf("%d held, %d waiting", held, waiting)
	}
}

// A writer waits for all readers, and a later reader waits for the writer.
func TestReadersAndWriter(t *testing.T) {
	n := startNode(t)
	var tokens []string
	for range 2 {
		r := run(t, n.env(), "acquire", "cache", "--shared", "--lease", "1m")
		r.want(t, 0)
		tokens = append(tokens, strings.TrimSpace(r.stdout))
	}
	writer := begin(t, n.env(), "acquire", "cache", "--lease", "1m")
	within(t, 10*time.Second, "the writer waits", func() bool { _, w, _ := n.count(t); return w == 1 })
	run(t, n.env(), "acquire", "cache", "--shared", "--no-wait").want(t, 121)
	for _, token := range tokens {
		run(t, n.env(), "release", "cache", "--token", token).want(t, 0)
	}
	writer.end(t, 10*time.Second).result().want(t, 0)
	run(t, n.env(), "acquire", "cache", "--shared", "--no-wait").want(t, 121)
	run(t, n.env(), "release", "cache", "--token", strings.TrimSpace(writer.stdout())).want(t, 0)
	run(t, n.env(), "acquire", "cache", "--shared", "--no-wait").want(t, 0)
}

func TestShareFlags(t *testing.T) {
	for _, test := range []struct {
		args []string
		say  string
	}{
		{[]string{"--share", "0"}, "1 to 9999"},
		{[]string{"--share", "10000"}, "1 to 9999"},
		{[]string{"--share", "3", "--shared"}, "exclude each other"},
	} {
		run(t, nil, append([]string{"acquire", "k"}, test.args...)...).want(t, 125, test.say)
		run(t, nil, append(append([]string{"lock", "k"}, test.args...), "true")...).want(t, 125, test.say)
	}
}

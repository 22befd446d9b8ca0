//go:build unix

package main

import (
	"slices"
	"strings"
	"testing"
)

func TestEndingBackgroundWorkIsAFailureUnlessItIsChosen(t *testing.T) {
	t.Parallel()
	env := startNode(t).env()
	for name, call := range map[string][]string{"lock": {"lock"}, "once": {"once", "--every", "1h"}} {
		job := func(key string, args ...string) result {
			return run(t, env, slices.Concat(call, []string{name + "/" + key}, args)...)
		}
		job("default", "-c", "sleep 60 &").want(t, 125, "--leftover wait", "--leftover leave", "--leftover end")
		job("chosen", "--leftover", "end", "-c", "sleep 60 &").want(t, 0)
		job("failed", "-c", "sleep 60 & exit 3").want(t, 3)
		job("awaited", "-c", "sleep 0.1 & wait").want(t, 0)
	}
	run(t, env, "holder", "once/default").want(t, 0, "once until=")
	run(t, env, "once", "once/told", "--every", "1h", "-c", "sleep 60 &").want(t, 125, "the run counts as done")
	run(t, env, "lock", "lock/default", "--no-wait", "true").want(t, 0)
}

func TestTheFailureNamesTheLeftovers(t *testing.T) {
	t.Parallel()
	env := startNode(t).env()
	got := run(t, env, "lock", "k", "-c", "for i in 1 2 3 4 5 6 7; do sleep 61 & echo $!; done")
	got.want(t, 125)
	_, failure, _ := strings.Cut(got.stderr, "the command has succeeded")
	named := slices.DeleteFunc(strings.Fields(got.stdout), func(pid string) bool { return !strings.Contains(failure, "sleep (pid "+pid+")") })
	if len(named) != 5 || !strings.Contains(failure, "and 2 more") {
		t.Errorf("stile says %q; want five of the pids %q, and the number of the others", got.stderr, got.stdout)
	}
}

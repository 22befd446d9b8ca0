//go:build unix

package main

import (
	"slices"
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
	run(t, env, "lock", "lock/default", "--no-wait", "true").want(t, 0)
}

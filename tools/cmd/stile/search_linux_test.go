package main

import (
	"os/exec"
	"regexp"
	"strconv"
	"testing"
)

// Hundreds of jobs that one shell has started would overload the machine if each read the entries of all others.
func TestAJobDoesNotReadOtherProcesses(t *testing.T) {
	t.Parallel()
	// The kernel adds the counts of a child to those of the parent that reaps it. The job outlasts one regular
	// search of stile and of its watchdog, and its bystanders are in its session.
	const bystanders = 400
	script := `trap 'kill $all; wait' EXIT
		for i in $(seq ` + strconv.Itoa(bystanders) + `); do sleep 100 & all="$all $!"; done
		"$0" lock k sleep 1.2 && cat /proc/$$/io`
	r := beginCommand(t, exec.Command("sh", "-c", script, stile), nil, startNode(t).env()).end(t, patience).result()
	r.want(t, 0, "syscr: ")
	if t.Failed() {
		return
	}
	reads, _ := strconv.Atoi(regexp.MustCompile(`syscr: (\d+)`).FindStringSubmatch(r.stdout)[1])
	if reads >= bystanders {
		t.Errorf("a job beside %d other processes has called read(2) %d times", bystanders, reads)
	}
	t.Log(reads)
}

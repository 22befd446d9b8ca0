package main

import (
	"slices"
	"syscall"
)

// These rows of the table in jobs_linux_test.go are about who has the terminal.

var (
	atThePrompt = []place{terminal}
	// shellGoesOn types two lines, because a shell that has lost the terminal can still get the first key.
	shellGoesOn = slices.Repeat(steps{press("echo all''right\n"), shows("allright")}, 2).run
)

// Programs such as rsync look whether they are in the terminal's foreground, and never ask for it.
func foregroundRows() map[string]row {
	const looks = "set -- $(cat /proc/$$/stat); if [ $5 = $8 ]; then echo front; else echo back; fi >ground"
	inFront := steps{has("ground", "front")}
	return map[string]row{
		"foreground/typed":                              {job: looks, where: atAnyPrompt, then: inFront},
		"foreground/redirected-input":                   {job: looks, where: atThePrompt, typed: "%s <job", then: inFront},
		"foreground/in-a-script":                        {job: looks, where: onATerminal, caller: goesOn, then: inFront},
		"foreground/in-a-script-that-ignores-SIGINT":    {job: looks, where: onATerminal, caller: "trap '' INT; " + goesOn, then: inFront},
		"foreground/not-if-redirected-in-a-script":      {job: looks, where: []place{redirected}, caller: goesOn, then: steps{has("ground", "back")}},
		"foreground/in-a-script-that-ignores-both-keys": {job: looks, where: onATerminal, caller: "trap '' INT QUIT; " + goesOn, then: inFront},
		"foreground/after-fg": {
			job: "sh work worker & wait; " + looks, where: atAnyPrompt, gone: "worker", then: inFront,
			how: steps{controlZ, suspended("worker"), fg, resumed("worker"), send("worker", syscall.SIGTERM)},
		},
		"foreground/not-beside-the-rest-of-a-pipeline": {
			job: "echo $$ >command.pid; sh await go", where: atThePrompt, typed: "%s 3>&1 >log | (sh await command; sh asks)",
			how: steps{running("asks"), press("yes\n"), shows("got yes"), create("go.pid")}, never: "Stopped",
		},
		"foreground/not-beside-the-writer-of-the-input": {
			job: "echo $$ >command.pid; cat", where: atThePrompt, typed: "%s < <(sh await command; sh asks)",
			how: steps{running("asks"), press("yes\n"), shows("got yes")}, never: "Stopped",
		},
	}
}

// The calling script ends before the job does, so the user's shell has the terminal again.
func callerEndsRows() map[string]row {
	const asksLater = "sh await go; read -r password </dev/tty || echo failed >answer"
	const caller = "echo $$ >caller.pid; " + goesOn
	withoutAPipe := []place{terminal, redirected}
	killCaller := steps{send("caller", syscall.SIGTERM), returns(143)}.run
	letJobEnd := steps{create("go.pid"), ended("stile"), shellGoesOn}.run
	failed := steps{has("answer", "failed")}
	rows := map[string]row{
		"caller-ends/killed": {job: "sh await go", where: withoutAPipe, caller: caller, how: steps{killCaller, letJobEnd}},
		"caller-ends/killed-after-a-prompt": {
			job: "sh asks; sh await go", where: withoutAPipe, caller: caller, how: steps{press("yes\n"), shows("got yes"), killCaller, letJobEnd},
		},
		"caller-ends/killed-before-a-prompt": {job: asksLater, where: withoutAPipe, caller: caller, how: steps{killCaller, letJobEnd}, then: failed},
		// timeout passes the signal on to its group, and doesn't wait for the job's cleanup.
		"caller-ends/under-timeout": {
			job: "trap '' TERM; sh await go", where: withoutAPipe, caller: "echo $PPID >caller.pid; " + goesOn, typed: "timeout 1h %s",
			how: steps{killCaller, letJobEnd},
		},
		"caller-ends/a-signal-after-a-prompt": {
			job: asksLater + "; sh work worker; :", where: atThePrompt, caller: "%s &",
			how: steps{returns(0), create("go.pid"), running("worker"), term, ended("worker stile"), shellGoesOn}, then: failed,
		},
		// stile leads a group with another process, and so can't make the prompt fail.
		"caller-ends/beside-an-inherited-child": {
			job: asksLater, where: atThePrompt, caller: "set -m; (sh work sibling & exec %s) &",
			how: steps{returns(0), create("go.pid"), shows("waits for the terminal"), term, ended("stile"), shellGoesOn}, stay: "sibling",
		},
	}
	for name, script := range map[string]string{
		"nohup":            "nohup %s >log 2>&1 &",
		"with-job-control": "set -m; %s &",
		"nested":           "$STILE lock $KEY/outer -- %s &",
		"with-a-pipe":      "%s | cat &",
	} {
		rows["caller-ends/start-script/"+name] = row{job: asksLater, where: atThePrompt, caller: script, how: steps{returns(0), letJobEnd}, then: failed}
	}
	return rows
}

// Two stile run in the caller's group.
func sideBySideRows() map[string]row {
	const other = "$STILE lock $KEY/other --lease 1h -- "
	const second = other + "sh work second"
	const writeScripts = "echo 'exec %s' >one; echo 'echo $$ >other.pid; exec " + second + "' >two\n"
	suspend := steps{controlZ, suspended("first"), suspended("second"), suspended("stile"), suspended("other")}.run
	resume := steps{fg, resumed("first"), resumed("second"), nothingComes, resumed("stile"), resumed("other")}.run
	rows := map[string]row{
		// As under flock(1), the jobs ignore SIGINT after &. bash leaves the terminal as the input of the first one.
		"side-by-side/ampersand/Ctrl+C": {
			command: "sh work first", where: []place{terminal, redirected}, caller: "%s & " + second + " & wait\necho $? >went-on",
			how: steps{controlC}, lock: stillHeld, stay: "first second", status: 130, last: steps{callerStops},
		},
		// No shell with job control is there under ssh -t, so the second prompt waits for the first job's end.
		"side-by-side/prompts-in-turn": {
			job: "sh asks; sh await go", where: atThePrompt, typed: "exec %s",
			caller: "%s & sh await turn; " + other + "sh -c 'echo $$ >second.pid; . ./asks'; sh work caller",
			how: steps{
				press("one\n"), shows("got one"), create("turn.pid"), suspended("second"), nothingComes, create("go.pid"), press("two\n"), shows("got two"),
				running("caller"),
			},
			status: anyStatus,
		},
	}
	for name, c := range map[string]struct{ needs, line string }{
		"ampersand": {"bash", "sh one & sh two & wait"},
		"xargs":     {"xargs", "echo one two | xargs -P 2 -n 1 sh"},
		// If a child dies just as GNU Make 4.3 gets SIGINT, make can exit with 2, and bash would go on without the trap.
		"make": {"make", `trap 'exit 130' INT; printf 'all: one two\n.PHONY: one two\none two:\n\tsh $@\n' >Makefile; MAKEFLAGS= make -j 2`},
	} {
		r := row{
			command: "sh work first", where: atAnyPrompt, needs: c.needs, caller: writeScripts + c.line + "\necho $? >went-on",
			how:  steps{suspend, resume, suspend, resume, send("first", syscall.SIGTERM), send("second", syscall.SIGTERM)},
			gone: "first", then: steps{nextHolderGets("/other")},
		}
		r.how = slices.Concat(steps{running("second")}, r.how)
		rows["side-by-side/"+name+"/Ctrl+Z"] = r
		if name != "ampersand" {
			r.how = steps{running("second"), controlC}
			r.status = 130
			r.last = steps{callerStops}
			rows["side-by-side/"+name+"/Ctrl+C"] = r
		}
	}
	return rows
}

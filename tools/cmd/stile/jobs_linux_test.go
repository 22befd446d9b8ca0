package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The files jobs_*_test.go are the table of what stile lock, once and lead do with a job. The scripts of users rely on
// each row, so change one only to correct a wrong result. scene_linux_test.go explains the columns.

var (
	onATerminal   = []place{terminal, pipeline}
	atAnyPrompt   = []place{terminal, redirected, pipeline}
	inItsOwnGroup = []place{cron, terminal, redirected}

	term     = send("stile", syscall.SIGTERM)
	kill     = send("stile", syscall.SIGKILL)
	stop     = send("stile", syscall.SIGSTOP)
	cont     = send("stile", syscall.SIGCONT)
	controlC = press("\x03")
	controlZ = steps{press("\x1a"), shows("Stopped"), returns(128 + int(syscall.SIGTSTP))}.run
	fg       = press("fg\n")

	afterASearch   = pause(1500 * time.Millisecond) // on a terminal, stile looks for the job's sessions five times a second
	afterAWatchdog = pause(3 * time.Second)         // the watchdog looks for orphans and sessions once a second
	nothingComes   = pause(500 * time.Millisecond)  // for a signal or a release that must not come

	gotSIGTERM  = gets("stubborn.signals", "TERM")
	oneSIGTERM  = has("stubborn.signals", "TERM")
	callerStops = has("went-on", "")
)

const (
	// goesOn is a caller that notes the status of stile.
	goesOn = "%s\necho $? >went-on"
	// underTmux begins a caller that ignores what the command of a tmux window inherits as ignored.
	underTmux = "trap '' TTIN TTOU; "
	// underTimeout has a worker in another process group.
	underTimeout = "timeout 1h sh work worker; echo done"
	deafAndAway  = "timeout 1h sh deaf worker; echo done"
	// behindAPipe has a worker that waits for something slow, and so looks like an idle reader.
	behindAPipe = "echo | sh work reader & sh await reader\n"
	// writesToAReader has a daemon that writes to a reader.
	writesToAReader = "exec 2>/dev/null > >(echo $BASHPID >reader.pid; exec cat >/dev/null); setsid -f sh work daemon 3>&1; sh await daemon\n"
	// besideAReader has a leftover that has to be killed, and a reader.
	besideAReader = "exec > >(cat >/dev/null); sh stubborn & sh await stubborn"
	// besideTheCaller starts processes in the caller's group, before and after the job.
	besideTheCaller = "sh work before &\n%s &\nsh await child\nsh work after &\nexec sh work caller"
	withAnOrphan    = "(env -i sh deaf orphan &); sh deaf child; :"
	withAChild      = "sh work child & echo $$ >command.pid; wait"
)

// jobTable returns all rows by their names.
func jobTable() map[string]row {
	table := map[string]row{}
	for _, rows := range []map[string]row{
		leftoverRows(), readerRows(), daemonRows(), signalRows(), timeRows(), watchdogRows(), groupRows(), controlCRows(), controlZRows(), wrapperRows(),
		foregroundRows(), callerEndsRows(), sideBySideRows(), commandOnlyRows(), leadRows(), backgroundServiceRows(),
	} {
		maps.Copy(table, rows)
	}
	return table
}

// stopsAServer is a job whose trap signals a server, which runs a command before it exits.
func stopsAServer(cleanUp string) string {
	return `bash -c 'trap "echo TERM >>server.signals" TERM; echo $$ >server.pid
		until [ -e server.signals ]; do sleep 0.05; done; ` + cleanUp + `' &
		trap 'kill $!' EXIT; sh await server
	`
}

// The command exits, and leaves processes behind.
func leftoverRows() map[string]row {
	const computes = "SECONDS=0; while ((SECONDS < 4)); do :; done"
	const staysBusy = "while :; do :; done & echo $! >leftover.pid\n"
	return map[string]row{
		"leftover/ended":  {job: "sh work leftover & sh await leftover", gone: "leftover", status: cutOff},
		"leftover/killed": {flags: "--grace 1s", job: "sh deaf leftover & sh await leftover", gone: "leftover", status: cutOff},
		// A leftover that is exiting already fails nothing, and gets no second SIGTERM.
		"leftover/exits/sleeping": {job: stopsAServer("sleep 0.2"), then: steps{has("server.signals", "TERM")}, last: steps{saysNothing}},
		"leftover/exits/busy":     {job: stopsAServer(computes), then: steps{has("server.signals", "TERM")}, last: steps{saysNothing}},
		"leftover/exits/beside-a-reader": {
			command: "bash job", job: "exec > >(cat >/dev/null)\n" + stopsAServer("sleep 0.2"), last: steps{saysNothing},
		},
		"leftover/exits/after-a-failure": {job: stopsAServer("sleep 0.2") + "exit 3", status: 3, last: steps{saysNothing}},
		"leftover/becomes-a-daemon":      {job: "(sleep 0.2; exec setsid sh work daemon) &", stay: "daemon", last: steps{saysNothing}},
		// The wait for an exit is short, and some jobs have none.
		"leftover/idle-has-no-grace": {flags: "--grace 10m", job: "sh work leftover &", gone: "leftover", status: cutOff},
		"leftover/busy-past-grace":   {flags: "--grace 2s", job: staysBusy, gone: "leftover", status: cutOff, last: steps{tookAtLeast(2 * time.Second)}},
		"leftover/busy-and-chosen":   {flags: "--grace 10m --leftover end", job: staysBusy, gone: "leftover"},
		"leftover/busy-and-stopped":  {flags: "--grace 10m", job: staysBusy + "wait", how: steps{send("stile", syscall.SIGINT)}, gone: "leftover", status: 130},
		"leftover/busy-and-stopped-late": {
			flags: "--grace 10m", job: "echo $$ >command.pid; " + staysBusy,
			how: steps{ended("command"), nothingComes, send("stile", syscall.SIGTERM)}, gone: "leftover", status: cutOff,
		},
		"leftover/busy-under-lead": {
			stile: "lead $KEY", flags: "--grace 10m", job: "[ -e leftover.pid ] && exec sh work second\n" + staysBusy,
			how: steps{running("second"), term}, gone: "leftover",
		},
		"leftover/in-another-group": {
			command: "bash job", job: "set -m; sh work leftover & sh await leftover", gone: "leftover", status: cutOff,
		},
		"leftover/awaited": {
			flags: "--leftover wait", job: "sleep 0.5 & echo $! >leftover.pid",
			gone: "leftover", last: steps{tookAtLeast(500 * time.Millisecond)},
		},
		"leftover/awaited-in-another-group": {
			flags: "--leftover wait", command: "bash job", job: "set -m; (sleep 0.3; echo done >out) >/dev/null 2>&1 &",
			then: steps{has("out", "done")},
		},
		"leftover/left": {flags: "--leftover leave", job: "sh work leftover &", stay: "leftover"},
		// Under ssh -t, stile leads the session, so the group in the foreground gets SIGHUP when it exits.
		"leftover/outlives-the-session": {
			flags: "--leftover leave", job: "sh work leftover & read -r line", where: []place{terminal}, typed: "exec %s",
			how: steps{press("\n"), ended("stile"), nothingComes}, stay: "leftover", status: anyStatus,
		},
		"leftover/outlives-a-session-with-a-pipe": {
			flags: "--leftover leave", job: "sh work leftover & read -r line", where: []place{terminal}, typed: "mkfifo pipe; exec %s 1<>pipe",
			how: steps{press("\n"), ended("stile"), nothingComes}, stay: "leftover", status: anyStatus,
		},
		"leftover/reads-the-terminal": {
			flags: "--leftover wait", job: "echo $$ >command.pid; (sh await go; sh asks) &", where: atAnyPrompt,
			how: steps{ended("command"), create("go.pid"), press("yes\n"), shows("got yes")},
		},
		// stile adopts the orphans of a child that it has inherited, too.
		"leftover/beside-an-inherited-child": {
			job: "(env -i sh work orphan &); read -r line", where: onATerminal,
			shell: "sh", caller: "(sh await orphan; sh work other &) &\nexec %s",
			how: steps{press("\n")}, gone: "orphan", stay: "other", status: cutOff,
		},
	}
}

// A leftover reads from a pipe.
func readerRows() map[string]row {
	const isLeft, isEnded = "keeps running without the lock", "sending them SIGTERM"
	rows := map[string]row{
		// An idle reader may be work that waits for a server.
		"reader/idle":        {flags: "--grace 300ms", job: behindAPipe, gone: "reader", says: []string{isEnded}, status: cutOff},
		"reader/idle-chosen": {flags: "--grace 300ms --leftover end", job: behindAPipe, gone: "reader"},
		"reader/idle-beside-a-daemon": {
			flags: "--grace 300ms", job: "setsid -f sh work daemon; " + behindAPipe, gone: "reader", stay: "daemon", status: cutOff,
		},
		"reader/idle-with-a-daemon-that-reads": {
			flags: "--grace 300ms", job: "echo | (setsid -f sh work daemon; exec sh work reader) &", gone: "reader", stay: "daemon", status: cutOff,
		},
		"reader/idle-beside-that-of-a-daemon": {
			flags: "--grace 300ms", command: "bash job", job: writesToAReader + "echo dump > >(sh work upload)",
			gone: "upload", stay: "reader daemon", status: cutOff,
		},
		// A reader gets no signal if a daemon can go on writing to it.
		"reader/idle-pipeline-for-a-daemon": {
			flags: "--grace 300ms", command: "bash job", stay: "first second daemon", says: []string{isLeft},
			job: "exec 2>/dev/null 3> >(echo $BASHPID >first.pid; exec cat > >(sh work second)); setsid -f sh work daemon; sh await second",
		},
		"reader/idle-for-a-daemon": {
			flags: "--grace 300ms", command: "bash job", job: writesToAReader, stay: "reader daemon", says: []string{isLeft},
		},
		"reader/idle-beside-a-leftover": {
			flags: "--grace 300ms", command: "bash job", job: writesToAReader + "sh deaf leftover </dev/null & sh await leftover",
			gone: "leftover", stay: "reader daemon", says: []string{isLeft}, status: cutOff,
		},
		"reader/idle-beside-a-closed-input": {
			flags: "--grace 300ms", command: "bash job", job: writesToAReader + "sh deaf leftover <&- & sh await leftover",
			gone: "leftover", stay: "reader daemon", says: []string{isLeft}, status: cutOff,
		},
		// The reader of a job that has not succeeded may be the work itself.
		"reader/of-a-failed-job": {
			flags: "--grace 300ms", job: behindAPipe + "exit 1", where: []place{cron, terminal, pipeline}, gone: "reader", status: 1,
		},
		"reader/of-a-failed-job-with-a-daemon": {
			flags: "--grace 300ms", command: "bash job", job: writesToAReader + "exit 1", stay: "reader daemon", status: 1,
		},
		"reader/of-a-failed-job-with-an-inner-watchdog": {
			flags: "--grace 1s", job: "echo | $STILE lock $KEY/inner --lease 1h -- sh work reader & sh await reader; exit 1", gone: "reader", status: 1,
		},
		"reader/of-an-interrupted-job": {
			flags: "--grace 300ms", job: "trap 'exit 1' INT; echo | sh work reader & wait",
			how: steps{send("stile", syscall.SIGINT)}, gone: "reader", status: 1,
		},
		"reader/of-an-interrupted-job-that-succeeds": {
			flags: "--grace 300ms", job: "trap 'exit 0' INT; echo | sh work reader & wait",
			how: steps{send("stile", syscall.SIGINT)}, gone: "reader",
		},
		"reader/of-a-killed-command": {
			flags: "--grace 300ms", job: "echo $$ >command.pid; echo | sh work reader & wait",
			how: steps{send("command", syscall.SIGKILL)}, gone: "reader", status: 137,
		},
		"reader/of-a-killed-command-with-a-daemon": {
			flags: "--grace 300ms", command: "bash job", job: writesToAReader + "kill -9 $$", gone: "reader", stay: "daemon", status: 137,
		},
		// Every leftover inherits the input of stile, which makes no reader of it.
		"reader/not-by-an-inherited-pipe": {
			flags: "--grace 10m", command: "bash job", job: "sleep 100 <&0 &", caller: "echo | %s", says: []string{isEnded}, status: cutOff,
		},
		// A leftover that has had SIGTERM gets no second one while stile waits for a reader.
		"reader/beside-a-leftover-when-stile-is-killed": {
			flags: "--grace 5s", command: "bash job", job: besideAReader,
			how: steps{gotSIGTERM, kill}, gone: "stubborn", then: steps{oneSIGTERM}, status: killed,
		},
		"reader/beside-a-leftover-at-max-hold": {
			flags: "--grace 5s --max-hold 4s", command: "bash job", job: besideAReader,
			gone: "stubborn", then: steps{oneSIGTERM}, status: 124,
		},
	}
	// A signal for the command alone leaves it to stile to end the reader.
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1} {
		rows["reader/command-only/"+unix.SignalName(s)] = row{
			flags: "--grace 300ms --signal-command-only", job: "trap 'exit 0' HUP QUIT USR1; echo | sh work reader & wait",
			how: steps{send("stile", s)}, gone: "reader", status: cutOff,
		}
	}
	rows["reader/command-only/of-a-daemon"] = row{
		flags: "--grace 300ms --signal-command-only", command: "bash job", job: "trap 'exit 0' HUP\n" + writesToAReader + "while :; do sleep 0.05; done",
		how: steps{send("stile", syscall.SIGHUP)}, stay: "reader daemon", says: []string{isLeft},
	}
	rows["reader/command-only/no-signal"] = row{
		flags: "--grace 300ms --signal-command-only", command: "bash job", job: writesToAReader, stay: "reader daemon", says: []string{isLeft},
	}
	// A process that only finishes its input does so under the lock.
	for name, c := range map[string]struct{ job, warning string }{
		"just-forked":           {job: `echo done > >(cat >out)`},
		"a-pipeline":            {job: `echo done | tee >(gzip | (sleep 0.3; gunzip >out)) >/dev/null`},
		"exec":                  {job: `exec > >(sleep 0.3; tee out); echo done`},
		"closed-input":          {job: `echo done > >(read -r line; exec <&-; sleep 0.3; echo $line >out)`},
		"past-grace":            {`echo done > >(SECONDS=0; while ((SECONDS < 5)); do :; done; cat >out)`, "has finished its input"},
		"a-writer-is-left":      {`exec > >(sort >out); echo done; sleep 100 &`, isEnded},
		"a-deaf-writer-is-left": {`exec > >(sort >out); echo done; trap '' TERM; sleep 100 &`, isEnded},
	} {
		r := row{flags: "--grace 2s", command: "bash job", job: "exec >/dev/null 2>&1; " + c.job, then: steps{has("out", "done")}, says: []string{c.warning}}
		if c.warning == "" {
			r.last = steps{saysNothing}
		}
		if c.warning == isEnded {
			r.status = cutOff
		}
		rows["reader/finishes/"+name] = r
	}
	return rows
}

// A daemon stays, however the job ends.
func daemonRows() map[string]row {
	// A script that stops a service for its work often starts the service again in a trap.
	const restarts = "trap 'setsid -f sh work daemon; sh await daemon' EXIT; sh work worker; :"
	rows := map[string]row{
		"daemon/beside-an-inherited-child": {
			job: "setsid sh work daemon & sh await daemon", where: onATerminal, caller: "set -m; sh work sibling & exec %s", stay: "daemon sibling",
		},
		"daemon/of-the-clean-up/SIGTERM": {
			command: "bash job", job: restarts, how: steps{term}, gone: "worker", status: 143, last: steps{stays("daemon")},
		},
		"daemon/of-the-clean-up/max-hold": {
			flags: "--max-hold 4s", command: "bash job", job: restarts, gone: "worker", status: 124, last: steps{stays("daemon")},
		},
		"daemon/Ctrl+C": {
			job: "setsid -f sh work daemon; sh work worker; :", where: onATerminal,
			how: steps{afterAWatchdog, controlC}, gone: "worker", stay: "daemon", status: 130,
		},
		// A new session is no daemon while its parent is in the job.
		"daemon/not-with-a-parent/Ctrl+C": {
			job: "setsid sh work session & sh work worker; :", where: onATerminal,
			how: steps{afterASearch, controlC}, gone: "worker session", status: 130,
		},
		"daemon/not-with-a-parent/SIGTERM": {
			flags: "--grace 1s", job: "setsid sh deaf session & wait", how: steps{term}, gone: "session", status: 143,
		},
		"daemon/not-with-a-parent/SIGKILL": {
			flags: "--grace 1s", job: "setsid sh deaf session & sleep 100; wait", how: steps{afterAWatchdog, kill}, gone: "session", status: killed,
		},
		// As the leader of a group, setsid forks.
		"daemon/setsid-as-the-command": {command: "setsid sh work daemon", stay: "daemon"},
	}
	for name, line := range map[string]string{
		"setsid-f":                "setsid -f sh work daemon",
		"from-a-subshell":         "(setsid sh work daemon &)",
		"double-fork":             "setsid sh -c 'sh work daemon &'",
		"double-fork-with-a-pipe": "echo settings | setsid bash -c 'sh work daemon <&0 &'",
		"with-a-pipe":             "echo settings | setsid -f sh work daemon",
		"inner-stile":             "$STILE lock $KEY/inner -c 'setsid -f sh work daemon; sleep 100; :' &",
	} {
		job := line + "\nsh await daemon; sh work worker; :"
		rows["daemon/"+name+"/SIGTERM"] = row{job: job, how: steps{term}, gone: "worker", stay: "daemon", status: 143}
		rows["daemon/"+name+"/SIGKILL"] = row{job: job, how: steps{kill}, lock: stillHeld, gone: "worker", stay: "daemon", status: killed}
	}
	return rows
}

// A signal is sent to stile.
func signalRows() map[string]row {
	rows := map[string]row{
		"signal/handled": {
			job: "trap 'echo USR1 >got' USR1; trap 'echo TERM >>got; exit 5' TERM; echo $$ >command.pid; while :; do sleep 0.05; done",
			how: steps{send("stile", syscall.SIGUSR1), gets("got", "USR1"), term}, gone: "command", then: steps{has("got", "USR1 TERM")}, status: 5,
		},
		"signal/another-group":               {command: "bash job", job: underTimeout, how: steps{term}, gone: "worker", status: 143},
		"signal/another-group/handled":       {command: "bash job", job: "trap : TERM; " + underTimeout, how: steps{term}, gone: "worker"},
		"signal/another-group/lead":          {stile: "lead $KEY", command: "bash job", job: underTimeout, how: steps{term}, gone: "worker"},
		"signal/another-group/needs-SIGKILL": {flags: "--grace 1s", command: "bash job", job: deafAndAway, how: steps{term}, gone: "worker", status: 143},
		// The outer stile leaves the job of an inner one to that one. SIGWINCH goes to all processes.
		"signal/nested": {
			command: "$STILE lock $KEY/inner -- bash job",
			job:     "trap 'echo USR1 >>got' USR1; trap 'echo WINCH >>got' WINCH; trap 'exit 0' TERM; echo $PPID >inner.pid; while :; do sleep 0.01; done",
			how: steps{
				send("inner", syscall.SIGSTOP), suspended("inner"), send("stile", syscall.SIGUSR1), send("stile", syscall.SIGWINCH),
				gets("got", "WINCH"), has("got", "WINCH"), send("inner", syscall.SIGCONT), gets("got", "USR1"), term,
			},
			gone: "inner",
		},
		"signal/spares-a-tee-that-ignores-it": {
			command: "bash job", job: "exec > >(trap '' TERM; echo $BASHPID >tee.pid; tee log); trap 'sleep 0.2; echo cleaned' EXIT; sh work worker; :",
			how: steps{term}, gone: "worker tee", then: steps{has("log", "cleaned")}, status: 143,
		},
		// A SIGINT from kill(1) is no Ctrl+C.
		"signal/SIGINT-handled-at-a-prompt": {
			command: "sh noting", where: atAnyPrompt, caller: goesOn, how: steps{send("stile", syscall.SIGINT)},
			gone: "noting", last: steps{has("noting.signals", "INT"), has("went-on", "0")},
		},
		"signal/SIGINT-at-a-prompt": {
			command: "sh work worker", where: atAnyPrompt, caller: goesOn, how: steps{send("stile", syscall.SIGINT)},
			gone: "worker", last: steps{has("went-on", "130")},
		},
		"signal/to-the-callers-group": {
			command: "sh noting", where: atAnyPrompt, caller: "trap : TERM; " + goesOn, how: steps{sendToGroupOf("stile", syscall.SIGTERM)},
			gone: "noting", status: anyStatus, last: steps{has("noting.signals", "TERM"), gets("went-on", "0"), has("went-on", "0")},
		},
		// A shell in the job takes the terminal. The calling script gets it back when that shell has been ended.
		"signal/the-caller-gets-the-terminal-back": {
			command: "bash job", job: "set -m; sh work worker; :", where: onATerminal, shell: "sh", caller: goesOn + "; sh asks",
			how: steps{term, gets("went-on", "143"), press("yes\n"), shows("got yes")}, gone: "worker",
		},
	}
	// sh has its background processes ignore SIGINT and SIGQUIT. They are ended too.
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		rows["signal/"+unix.SignalName(s)] = row{job: withAChild, how: steps{send("stile", s)}, gone: "command child", status: 128 + int(s)}
	}
	// A job that is shielded from a signal stays so, as under flock(1).
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1} {
		rows["signal/ignored/"+unix.SignalName(s)] = row{
			job:   "grep SigIgn /proc/self/status >ignored; echo $$ >command.pid; until [ -e end ]; do sleep 0.02; done",
			shell: "sh", caller: fmt.Sprintf("trap '' %d; exec %%s", s),
			how: steps{send("stile", s), send("command", s), create("end")}, gone: "command", then: steps{ignores(s)},
		}
	}
	// A job that cleans up after SIGTERM gets no second one, whatever else happens to stile.
	for name, r := range map[string]row{
		"killed":           {how: steps{kill}, status: killed},
		"then-killed":      {how: steps{term, gotSIGTERM, kill}, status: killed},
		"nested":           {command: "$STILE lock $KEY/inner -- sh stubborn", how: steps{kill}, status: killed},
		"then-max-hold":    {flags: "--max-hold 3s", how: steps{term}, status: 124},
		"stopped":          {flags: "--lease 4s", how: steps{stop, gotSIGTERM, cont}, status: 123},
		"both-killed":      {how: steps{killBoth, gotSIGTERM, nothingComes}, lock: stillHeld, status: anyStatus},
		"then-both-killed": {how: steps{term, gotSIGTERM, killBoth, nothingComes}, lock: stillHeld, status: anyStatus},
	} {
		r.flags += " --grace 2s"
		r.command = cmp.Or(r.command, "sh stubborn")
		r.how = slices.Concat(steps{running("stubborn")}, r.how)
		r.then = steps{oneSIGTERM}
		if r.lock == passedOn {
			r.gone = "stubborn"
		}
		rows["signal/one-SIGTERM/"+name] = r
	}
	return rows
}

// The lock is lost, or --max-hold is over.
func timeRows() map[string]row {
	// The limit includes the start of the command, which is slow on a busy machine.
	const limit, isOver = "--max-hold 3s", "--max-hold is over"
	ranToTheLimit := steps{tookAtLeast(3 * time.Second)}
	const lostBefore = "lost before the command ended"
	return map[string]row{
		"lost/no-server": {
			flags: "--lease 6s", command: "sh stubborn", ownNode: true, how: steps{pause(100 * time.Millisecond), stopNode},
			lock: noServer, gone: "stubborn", status: 123, last: steps{endedWithin(6 * time.Second)}, says: []string{"SIGTERM", "lost"},
		},
		// The job is told at the next renewal.
		"lost/taken-away": {
			flags: "--lease 4s", command: "sh work worker", how: steps{takeAway, returns(123)},
			gone: "worker", status: 123, says: []string{"an operator has broken it"},
		},
		"lost/another-group": {
			flags: "--lease 4s", command: "bash job", job: underTimeout, how: steps{takeAway, returns(123)}, gone: "worker", status: 123,
		},
		"lost/before-a-success": {job: "$STILE release $KEY", status: 123, says: []string{lostBefore}},
		"lost/before-a-failure": {job: "$STILE release $KEY; exit 6", status: 6, says: []string{lostBefore}},

		"max-hold/over":          {flags: limit, command: "sh work worker", gone: "worker", status: 124, last: ranToTheLimit, says: []string{isOver}},
		"max-hold/needs-SIGKILL": {flags: limit + " --grace 100ms", command: "sh deaf worker", gone: "worker", status: 124, last: ranToTheLimit, says: []string{isOver}},
		"max-hold/leftover":      {flags: limit + " --leftover wait", job: "sh work worker &", gone: "worker", status: 124, last: ranToTheLimit, says: []string{isOver}},
		"max-hold/not-reached":   {flags: "--max-hold 1m", job: "exit 3", status: 3},
	}
}

// stile is stopped or killed.
func watchdogRows() map[string]row {
	rows := map[string]row{
		"stopped/command": {
			flags: "--lease 4s --grace 2s", command: "sh stubborn", how: steps{stop}, gone: "stubborn", then: steps{oneSIGTERM, cont},
			status: 123, says: []string{"the stile process is not responding", "was lost while the command ran"}, never: "is killed",
		},
		"stopped/verbose": {
			flags: "--lease 2s --verbose", command: "sh work worker", how: steps{stop}, gone: "worker", then: steps{pause(time.Second), cont},
			status: 123, never: "use Do",
		},
		"stopped/hidden-orphan": {
			flags: "--lease 4s", job: "(env -i timeout 1h sh deaf worker &); sleep 100", how: steps{stop}, gone: "worker", status: anyStatus,
		},
		"stopped/second-watchdog": {
			flags: "--lease 4s", command: "sh work worker", how: steps{replaceWatchdog, stop}, gone: "worker", status: anyStatus,
		},
		// The job gets SIGTERM at once, which the long grace shows.
		"killed/group": {
			flags: "--grace 10m", job: withAChild, how: steps{kill}, gone: "command child", status: killed, says: []string{"the stile process was killed"},
		},
		"killed/another-group": {flags: "--grace 1s", command: "bash job", job: deafAndAway, how: steps{kill}, gone: "worker", status: killed},
		"killed/hidden-orphan": {
			flags: "--grace 1s", job: "(env -i timeout 1h sh deaf worker &); sleep 100", how: steps{afterAWatchdog, kill}, gone: "worker", status: killed,
		},
		// The orphan is born after the watchdog's first search.
		"killed/late-hidden-orphan": {
			flags: "--grace 1s", job: "sleep 1.1; (env -i timeout 1h sh deaf worker &); sleep 100", how: steps{afterAWatchdog, kill}, gone: "worker", status: killed,
		},
		"killed/several-keys": {
			flags: `--also "$KEY$(printf '\377')"`, command: "sh work worker", how: steps{kill}, gone: "worker", then: steps{nextHolderGets("\xff")}, status: killed,
		},
		"killed/once":          {stile: "once $KEY --every 1h", command: "sh work worker", how: steps{kill}, gone: "worker", status: killed},
		"killed/lead":          {stile: "lead $KEY", command: "sh work worker", how: steps{kill}, gone: "worker", status: killed},
		"killed/needs-SIGKILL": {flags: "--grace 300ms", command: "sh deaf worker", how: steps{kill}, gone: "worker", status: killed},
		"killed/nested": {
			flags: "--grace 300ms", command: "$STILE lock $KEY/inner --lease 1h --grace 300ms -- sh deaf worker",
			how: steps{kill}, gone: "worker", then: steps{nextHolderGets("/inner")}, status: killed,
		},
		// In the caller's group, `kill -9 %1` ends stile and the wrappers together, so what ran under a wrapper looks like a daemon.
		"killed/with-the-callers-group": {
			job: "setsid --wait sh work worker; :", where: onATerminal, typed: "%s &",
			how: steps{afterAWatchdog, press("kill -9 %1\n")}, gone: "worker", status: anyStatus,
		},
		// The kernel signals the command's own group, and in the caller's group only the command.
		"both-killed/own-group": {
			job: withAChild, where: inItsOwnGroup, how: steps{killBoth}, lock: stillHeld, gone: "command child", status: anyStatus,
		},
		"both-killed/callers-group": {
			job: withAChild, where: []place{pipeline}, how: steps{killBoth}, lock: stillHeld, gone: "command", stay: "child", status: anyStatus,
		},
	}
	// The watchdog releases the lock only when the last process has ended.
	for name, job := range map[string]string{
		"command":         "exec sh deaf worker",
		"another-group":   "timeout 100 sh deaf worker & wait",
		"another-session": "setsid sh deaf worker & wait",
		"login-by-su":     "(setsid env -i sh deaf worker & wait) & wait",
		"unknown-orphan":  "(env -i timeout 100 sh deaf worker &); exec sleep 100",
	} {
		rows["killed/waits-for/"+name] = row{
			flags: "--grace 10m", job: job, how: steps{kill, nothingComes, isHeld, send("worker", syscall.SIGKILL)}, gone: "worker", status: killed,
		}
	}
	return rows
}

// The command has a process group of its own, unless it needs the caller's group on a terminal.
func groupRows() map[string]row {
	const killsItsGroup = "trap 'kill 0' EXIT; sh work child & sh await child"
	rows := map[string]row{
		"group/kill-0": {job: killsItsGroup, where: inItsOwnGroup, caller: goesOn, gone: "child", last: steps{has("went-on", "143")}},
		"group/kill-0-with-piped-input": {
			job: killsItsGroup, where: []place{cron, terminal}, caller: "echo | " + goesOn, gone: "child", last: steps{has("went-on", "143")},
		},
		"group/kill-0-in-a-loop-over-a-pipe": {
			job: killsItsGroup, where: []place{terminal}, caller: "yes | while read -r line; do " + goesOn + "; break; done",
			gone: "child", last: steps{has("went-on", "143")},
		},
		"group/kill-0-under-tmux": {
			job: killsItsGroup, where: []place{terminal}, caller: underTmux + goesOn, gone: "child", last: steps{has("went-on", "143")},
		},
		"group/prompt-under-tmux": {
			command: "sh asks", where: atAnyPrompt, caller: underTmux + "%s; exit", how: steps{press("true\n"), shows("got true")}, gone: "asks",
		},
		"group/kill-0-in-a-pipeline": {job: killsItsGroup, where: []place{pipeline}, caller: goesOn, gone: "child", status: 143, last: steps{callerStops}},
		"group/has-the-commands-pid": {command: "bash job", job: "kill -0 -- -$$", where: inItsOwnGroup, caller: "%s; exit"},
		"group/prompt":               {command: "sh asks", where: atAnyPrompt, how: steps{press("yes\n"), shows("got yes")}, gone: "asks"},
		"group/prompt-under-timeout": {
			command: "timeout 1h sh asks", where: []place{terminal, redirected}, caller: "%s; exit", how: steps{press("yes\n"), shows("got yes")}, gone: "asks",
		},
		"group/prompt-under-timeout-in-the-foreground": {
			command: "timeout --foreground 1h sh asks", where: atAnyPrompt, caller: "%s; exit", how: steps{press("yes\n"), shows("got yes")}, gone: "asks",
		},
		// The job and a pager both use the terminal, and neither is stopped for it.
		"group/prompt-beside-a-pager": {
			job: "read -r line; echo $line; exec yes", where: []place{terminal}, typed: `%s | (read -r line; echo "job: $line"; sh asks)`,
			how: steps{press("first\n"), shows("job: first"), press("second\n"), shows("got second")}, status: 141, never: "Stopped",
		},
		"group/prompt-beside-a-pager-of-stderr": {
			job: "read -r line; echo $line >&2; sh await go", where: []place{terminal}, typed: `%s 2>&1 >output | (read -r line; echo "job: $line"; sh asks)`,
			how: steps{press("first\n"), shows("job: first"), press("second\n"), shows("got second"), create("go.pid")}, never: "Stopped",
		},
	}
	// The whole job is ended, and nothing else of the caller's.
	for name, r := range map[string]row{
		"max-hold": {flags: "--max-hold 3s"},
		"killed":   {how: steps{afterAWatchdog, kill}},
		"stopped":  {flags: "--lease 3s", how: steps{stop}},
	} {
		rows["group/the-callers-processes-stay/"+name] = row{
			flags: r.flags + " --grace 500ms", job: withAnOrphan, where: onATerminal, shell: "sh", caller: besideTheCaller,
			how: r.how, gone: "orphan child", stay: "before after caller", status: anyStatus,
		}
	}
	return rows
}

// Ctrl+C reaches the job once, and stops the calling script.
func controlCRows() map[string]row {
	rows := map[string]row{
		"Ctrl+C/at-the-prompt": {command: "sh work worker", where: atAnyPrompt, how: steps{controlC}, gone: "worker", status: 130},
		"Ctrl+C/in-a-loop": {
			command: "sh work worker", where: atAnyPrompt, caller: "for i in 1 2 3; do " + goesOn + "; done",
			how: steps{controlC}, gone: "worker", status: 130, last: steps{callerStops},
		},
		// bash waits for timeout, which is in another group.
		"Ctrl+C/another-group": {command: "bash job", job: underTimeout, where: atAnyPrompt, how: steps{awaitedByParent("worker"), controlC}, gone: "worker", status: 130},
		"Ctrl+C/leftover": {
			flags: "--leftover wait", job: "echo $$ >command.pid; env --default-signal=INT sh work leftover &", where: atAnyPrompt, caller: goesOn,
			how: steps{ended("command"), nothingComes, controlC}, gone: "leftover", status: 130, last: steps{callerStops},
		},
		"Ctrl+C/leftover-in-another-group": {
			flags: "--leftover wait", job: "echo $$ >command.pid; timeout 1h sh work leftover &", where: atAnyPrompt, caller: goesOn,
			how: steps{reaped("command"), afterASearch, controlC}, gone: "leftover", status: 130, last: steps{callerStops},
		},
		"Ctrl+C/spares-what-was-left": {
			flags: "--leftover leave", job: "env --default-signal=INT sh work leftover &", where: []place{terminal, redirected}, caller: "%s; sh work later",
			how: steps{running("later"), controlC, ended("later"), nothingComes}, stay: "leftover", status: 130,
		},
		"Ctrl+C/not-by-timeout": {
			command: "timeout -s INT 3 sh work worker", where: atAnyPrompt, caller: goesOn, gone: "worker", last: steps{has("went-on", "124")},
		},
		"Ctrl+C/not-by-the-timeout-of-uutils": {
			command: "sh gtimeout 3 sh work worker", where: []place{terminal, redirected}, caller: goesOn,
			gone: "worker", last: steps{has("went-on", "124")},
		},
		"Ctrl+C/after-a-step-under-timeout": {
			command: "sh -c 'timeout 0.1 true; trap : INT; sh work worker; exit 1'", where: []place{terminal, redirected}, caller: goesOn,
			how: steps{running("worker"), pause(2500 * time.Millisecond), controlC}, gone: "worker", status: 130, last: steps{callerStops},
		},
		"Ctrl+C/another-group-just-after-a-timeout": {
			command: "bash -c 'timeout 0.1 sleep 1; " + underTimeout + "'", where: []place{terminal, redirected},
			how: steps{awaitedByParent("worker"), controlC}, gone: "worker", status: 130,
		},
		"Ctrl+C/not-by-timeout-with-another-status": {
			command: "timeout --preserve-status -s INT 3 sh work worker", where: atAnyPrompt, caller: goesOn,
			gone: "worker", last: steps{has("went-on", "130")},
		},
		"Ctrl+C/not-by-timeout-that-kills": {
			command: "timeout -s INT -k 0.2 3 sh job", job: "trap '' INT; exec sleep 100", where: []place{terminal}, caller: goesOn,
			last: steps{has("went-on", "137")},
		},
		// The witness of the group answers late, as on a busy machine. Like timeout, the job ignores SIGTTOU.
		"Ctrl+C/not-by-a-command-that-has-exited": {
			flags: "--leftover wait", where: []place{terminal}, caller: goesOn,
			job: "trap '' INT TTOU; pgrep -g $$ -f 'witnes[s] 1' >witness.pid; sh await go; sh work leftover & echo $$ >command.pid; kill -INT 0; exit 124",
			how: steps{
				send("witness", syscall.SIGSTOP), suspended("witness"), create("go.pid"), reaped("command"), afterASearch,
				send("witness", syscall.SIGCONT), nothingComes, send("leftover", syscall.SIGTERM),
			},
			needs: "pgrep", last: steps{has("went-on", "124")},
		},
		"Ctrl+C/under-timeout": {
			command: "timeout 1h sh work worker", where: atAnyPrompt, caller: goesOn,
			how: steps{awaitedByParent("worker"), controlC}, gone: "worker", status: 130, last: steps{callerStops},
		},
		// This SIGINT can't be told from that of `timeout -s INT`.
		"Ctrl+C/handled-under-timeout": {
			command: "timeout 1h sh noting", where: []place{terminal}, caller: goesOn,
			how: steps{awaitedByParent("noting"), controlC}, gone: "noting", last: steps{has("went-on", "0")},
		},
		"Ctrl+C/leftover-of-timeout": {
			flags: "--leftover wait", command: "timeout 1h sh job", job: "echo $PPID >command.pid; env --default-signal=INT sh work leftover &",
			where: []place{terminal}, caller: goesOn,
			how: steps{reaped("command"), afterASearch, controlC}, gone: "leftover", status: 130, last: steps{callerStops},
		},
		"Ctrl+C/after-a-SIGINT-from-kill": {
			job: `trap 'trap "exit 0" INT; echo INT >got' INT; echo $$ >command.pid; while :; do sleep 0.05; done`, where: atAnyPrompt, caller: goesOn,
			how:  steps{send("stile", syscall.SIGINT), gets("got", "INT"), afterASearch, controlC},
			gone: "command", status: 130, last: steps{callerStops},
		},
		"Ctrl+C/under-tmux": {
			command: "sh noting", where: atAnyPrompt, caller: underTmux + goesOn,
			how: steps{controlC}, gone: "noting", status: 130, last: steps{has("noting.signals", "INT"), callerStops},
		},
		// The keys at the prompt of a shell are that shell's own matter.
		"Ctrl+C/not-in-an-inner-shell": {
			command: "env PS1='inner''> ' bash --norc -i", where: []place{terminal},
			how: steps{
				shows("inner> "), press("sh work worker &\n"), shows("inner> "), running("worker"), nothingComes, controlC, shows("inner> "),
				nothingComes, afterASearch, stays("worker"), press("exit 3\n"),
			},
			status: 3,
		},
		`Ctrl+\`: {
			command: "sh noting", where: atAnyPrompt, caller: goesOn, how: steps{press("\x1c")},
			gone: "noting", status: anyStatus, last: steps{has("noting.signals", "QUIT"), gets("went-on", "0"), has("went-on", "0")},
		},
	}
	// In a typed loop with a redirection, the key counts until the time of timeout is up.
	const loop = "for i in 1 2; do %s; echo $? >went-on; done"
	for name, r := range map[string]row{
		"lock":     {command: "timeout 1h sh noting"},
		"once":     {command: "timeout 1h sh noting", stile: "once $KEY --every 1h"},
		"wrapped":  {command: "nice timeout -s INT -k 5 1h sh noting"},
		"in-shell": {command: "sh -c 'exec timeout 1h sh noting'"},
	} {
		rows["Ctrl+C/typed-loop-under-timeout/"+name] = row{
			stile: r.stile, command: r.command, where: []place{redirected}, typed: loop,
			how: steps{running("noting"), nothingComes, controlC}, gone: "noting", status: 130, last: steps{callerStops},
		}
	}
	rows["Ctrl+C/typed-loop-under-timeout/not-by-timeout"] = row{
		command: "timeout -s INT 1 sleep 100", where: []place{redirected}, typed: "for i in 1; do %s; echo $? >went-on; done",
		how: steps{gets("went-on", "124")},
	}
	// The job handles the signal, and exits with 0. An interrupted run of once leaves no record.
	for name, r := range map[string]row{
		"bash":        {},
		"sh":          {shell: "sh"},
		"once":        {stile: "once $KEY --every 1h"},
		"lead":        {stile: "lead $KEY"},
		"nested":      {command: "$STILE lock $KEY/inner -- sh noting"},
		"new-session": {command: "setsid sh noting"},
		// This job reads Ctrl+C as a byte and then dies of SIGINT, as sudo does.
		"raw-terminal": {
			command: "sh job", job: "stty raw; echo $$ >noting.pid; head -c1; stty sane; echo INT >noting.signals; kill -INT $$",
			where: []place{terminal},
		},
	} {
		if r.where == nil {
			r.where = atAnyPrompt
		}
		rows["Ctrl+C/handled/"+name] = row{
			stile: r.stile, command: cmp.Or(r.command, "sh noting"), job: r.job, where: r.where, shell: r.shell, caller: goesOn,
			how: steps{controlC}, gone: "noting", status: 130, last: steps{has("noting.signals", "INT"), callerStops},
		}
	}
	return rows
}

// Ctrl+Z suspends the job and stile.
func controlZRows() map[string]row {
	answer := steps{fg, resumed("asks"), press("yes\n"), shows("got yes")}.run
	// A resume must not undo the stop that follows at once.
	again := slices.Repeat(steps{fg, resumed("asks"), controlZ, suspended("asks")}, 10).run
	return map[string]row{
		"Ctrl+Z/again-and-again": {
			command: "sh asks", where: onATerminal, how: steps{controlZ, suspended("asks"), press("jobs\n"), shows("Stopped"), returns(0), again, answer},
			gone: "asks", last: steps{press("echo all''right\n"), shows("allright")},
		},
		// A resumed job first renews its lease, which is slow without a server.
		"Ctrl+Z/while-no-server-answers": {
			command: "sh asks", where: onATerminal, ownNode: true,
			how:  steps{running("asks"), controlZ, suspended("asks"), stopNode, fg, resumed("asks"), controlZ, doesNotRun("asks")},
			lock: noServer, stay: "asks", status: anyStatus,
		},
		"Ctrl+Z/past-the-lease": {
			flags: "--lease 4s", command: "sh asks", where: onATerminal, how: steps{running("asks"), controlZ},
			then: steps{doesNotRun("asks"), fg, shows("lost")}, status: 123, last: steps{isGone("asks")},
		},
		"Ctrl+Z/another-group": {
			job: "timeout 1h sh work worker & wait", where: onATerminal,
			how: steps{controlZ, suspended("worker"), fg, resumed("worker"), controlC}, gone: "worker", status: 130,
		},
		// top handles the key, and then stops only itself.
		"Ctrl+Z/handled": {
			command: "bash job", job: "trap 'kill -STOP $$' TSTP; echo $$ >top.pid; until read -rt 0.05 line; do :; done", where: []place{terminal},
			how: steps{controlZ, suspended("top"), fg, resumed("top"), press("q\n")}, gone: "top",
		},
		"Ctrl+Z/by-the-job-itself": {
			job: "kill -TSTP 0", where: []place{terminal, redirected}, caller: goesOn,
			how: steps{shows("Stopped"), returns(128 + int(syscall.SIGTSTP)), fg}, last: steps{has("went-on", "0")},
		},
		"Ctrl+Z/leftover": {
			flags: "--leftover wait", job: "echo $$ >command.pid; sh work leftover &", where: atAnyPrompt,
			how:  steps{reaped("command"), afterASearch, controlZ, suspended("leftover"), fg, resumed("leftover"), send("leftover", syscall.SIGTERM)},
			gone: "leftover",
		},
		// A job in the background is stopped when it asks for input.
		"Ctrl+Z/not-needed-in-the-background": {
			command: "sh asks", where: onATerminal, typed: "%s &", how: steps{suspended("asks"), shellSeesAStop, answer}, gone: "asks",
		},
	}
}

// wrapper starts the shell script $JOB.
type wrapper struct {
	line, before string
	where        []place
	asRoot       bool
	relays       bool // it sends its child a SIGTERM of its own
}

var wrappers = map[string]wrapper{
	"none":                 {line: `sh $JOB`},
	"su":                   {line: `su nobody -s /bin/sh -c "sh $JOB; :"`, asRoot: true},
	"su-login":             {line: `su - root -s /bin/sh -c "sh $JOB; :"`, asRoot: true},
	"runuser":              {line: `runuser nobody -s /bin/sh -c "sh $JOB; :"`, asRoot: true},
	"su-in-the-background": {line: `su nobody -s /bin/sh -c "sh $JOB; :" & wait`, asRoot: true},
	"su-and-a-trap":        {line: `su nobody -s /bin/sh -c "sh $JOB; :"`, before: "trap 'exit 1' INT TERM", asRoot: true},
	"sudo":                 {line: `sudo -u nobody sh -c "sh $JOB; :"`, asRoot: true},
	"sudo-with-a-terminal": {line: `sudo -u nobody sh -c "sh $JOB; :"`, asRoot: true, where: onATerminal, relays: true},
	"setpriv":              {line: `setpriv --reuid=65534 --regid=65534 --clear-groups sh $JOB`, asRoot: true},
	"script":               {line: `script -qec "sh $JOB; :" /dev/null`},
	"setsid":               {line: `setsid --wait sh $JOB`},
	"nohup":                {line: `nohup sh $JOB`},
	"timeout":              {line: `timeout 1h sh $JOB`, relays: true},
	"xargs":                {line: `xargs -P 2 -n 1 -a list sh`, before: "echo $JOB >list"},
	"make":                 {line: `make -j 2`, before: `printf 'all:\n\tsh %s\n' $JOB >Makefile`, relays: true},
}

// Whatever wraps a job and whatever ends it, the job is gone before the next holder begins.
func wrapperRows() map[string]row {
	endings := map[string]row{
		"exit":       {flags: "--grace 10s", how: steps{create("stubborn.end")}, then: steps{has("stubborn.output", "written")}},
		"SIGTERM":    {how: steps{term}, then: steps{wasAskedToStop}, status: anyStatus},
		"SIGKILL":    {how: steps{kill}, then: steps{wasAskedToStop}, status: anyStatus},
		"SIGSTOP":    {flags: "--lease 4s", how: steps{stop}, then: steps{wasAskedToStop}, status: anyStatus},
		"max-hold":   {flags: "--max-hold 3s", then: steps{wasAskedToStop}, status: 124},
		"soft-break": {flags: "--lease 4s", how: steps{softBreak}, then: steps{wasAskedToStop}, status: 123},
		"Ctrl+C":     {where: onATerminal, how: steps{afterASearch, controlC}, status: anyStatus},
	}
	rows := map[string]row{}
	for wrapperName, w := range wrappers {
		for endingName, r := range endings {
			r.flags = "--grace 1s " + r.flags
			r.job = fmt.Sprintf("JOB=$PWD/stubborn; %s\n%s; :", w.before, w.line)
			r.needs, r.asRoot, r.gone = strings.Fields(w.line)[0], w.asRoot, "stubborn"
			r.how = slices.Concat(r.how, steps{giveUpLater})
			if w.where != nil {
				r.where = w.where
			}
			if !w.relays {
				r.then = slices.Concat(r.then, steps{atMostOneSIGTERM})
			}
			rows["wrapper/"+wrapperName+"/"+endingName] = r
		}
	}
	return rows
}

// giveUpLater tells the stubborn job to end. Some wrappers hand Ctrl+C to the job, or wait for the job, which ignores signals.
func giveUpLater(s *scene) {
	timer := time.AfterFunc(5*time.Second, func() { _ = os.WriteFile(filepath.Join(s.dir, "stubborn.end"), []byte("yes"), 0o644) })
	s.t.Cleanup(func() { timer.Stop() })
}

func wasAskedToStop(s *scene) {
	if s.read("stubborn.end") != "" && s.read("stubborn.signals") == "" {
		s.t.Error("the job was never asked to stop")
	}
}

func atMostOneSIGTERM(s *scene) {
	if strings.Count(s.read("stubborn.signals"), "TERM") > 1 {
		s.t.Error("the job has got more than one SIGTERM")
	}
}

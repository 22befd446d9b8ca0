package main

import (
	"cmp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// These rows of the table in jobs_linux_test.go are about a command that is a server.

// server has a worker in its own group, and another one in a further group. All three note their signals in
// NAME.signals, and end only by SIGKILL or when the file NAME.end appears.
const server = `name=${1:-server}; exec >/dev/null 2>&1
for s in HUP INT QUIT TERM USR1 USR2 ALRM WINCH; do trap "echo $s >>$name.signals" $s; done
if [ $name = server ]; then
	env --default-signal sh job worker &
	env --default-signal perl -e 'setpgrp; exec @ARGV' sh job away &
fi
echo $$ >$name.pid
until [ -e $name.end ]; do sleep 0.1 & wait $!; done`

// With --signal-command-only, the workers get no signal but SIGKILL while the server runs.
func commandOnlyRows() map[string]row {
	const all = "server worker away"
	workersHave := func(signals string) step {
		return steps{has("worker.signals", signals), has("away.signals", signals)}.run
	}
	onlyServerGets := func(signal string) step {
		return steps{gets("server.signals", signal), nothingComes, has("server.signals", signal), workersHave("")}.run
	}
	asked := onlyServerGets("TERM")
	serverExits := steps{create("server.end"), ended("server")}.run
	workersExit := steps{create("worker.end"), create("away.end"), ended("worker away")}.run
	leftoversAreAsked := steps{gets("worker.signals", "TERM"), gets("away.signals", "TERM"), nothingComes, workersHave("TERM"), workersExit}.run

	rows := map[string]row{
		"lock": {where: []place{cron, terminal, pipeline}, how: steps{term, asked, workersExit, serverExits}},
		"once": {stile: "once $KEY --every 1h", how: steps{term, asked, workersExit, serverExits}, status: 143},
		"lead": {stile: "lead $KEY", how: steps{term, asked, workersExit, serverExits}},
		"inside-another-stile": {
			stile: "lock $KEY -- $STILE lock $KEY/inner", how: steps{term, asked, workersExit, serverExits},
		},

		// The server never exits.
		"needs-SIGKILL/max-hold":        {flags: "--max-hold 3s --grace 1s", then: steps{asked}, status: 124},
		"needs-SIGKILL/lost":            {flags: "--lease 4s", how: steps{softBreak}, then: steps{asked}, status: 123},
		"needs-SIGKILL/stopped":         {flags: "--lease 4s", how: steps{stop}, then: steps{asked, cont}, status: 123},
		"needs-SIGKILL/killed":          {flags: "--grace 1s", how: steps{kill}, then: steps{asked}, status: killed},
		"needs-SIGKILL/then-killed":     {flags: "--grace 1s", how: steps{term, asked, kill}, then: steps{asked}, status: killed},
		"needs-SIGKILL/second-watchdog": {flags: "--grace 1s", how: steps{replaceWatchdog, kill}, then: steps{asked}, status: killed},
		"both-killed":                   {how: steps{killBoth, asked}, lock: stillHeld, stay: all, status: anyStatus},

		// The server exits before its workers.
		"leftover/ended":                        {how: steps{term, asked, serverExits, leftoversAreAsked}, says: []string{"sending them SIGTERM"}},
		"leftover/killed":                       {flags: "--grace 1s", how: steps{term, asked, serverExits}, then: steps{workersHave("TERM")}},
		"leftover/left":                         {flags: "--leftover leave", how: steps{term, asked, serverExits}, stay: "worker away", last: steps{asked}},
		"leftover/awaited":                      {flags: "--leftover wait", how: steps{term, asked, serverExits, asked, isHeld, term, leftoversAreAsked}},
		"leftover/max-hold":                     {flags: "--max-hold 3s --leftover leave", how: steps{asked, serverExits, leftoversAreAsked}, status: 124},
		"leftover/of-the-watchdog":              {how: steps{kill, asked, serverExits, leftoversAreAsked}, status: killed},
		"leftover/awaited-when-stile-is-killed": {flags: "--leftover wait", how: steps{serverExits, kill, leftoversAreAsked}, status: killed},
		"leftover/asked-when-stile-is-killed": {
			how: steps{serverExits, gets("worker.signals", "TERM"), gets("away.signals", "TERM"), kill, leftoversAreAsked}, status: killed,
		},

		// The terminal itself signals the server's group, as it does without stile.
		"Ctrl+C": {
			where: atAnyPrompt, caller: goesOn, how: steps{controlC, gets("worker.signals", "INT"), nothingComes, workersExit, serverExits},
			then: steps{has("server.signals", "INT"), has("away.signals", "")}, status: 130,
		},
		"Ctrl+Z": {
			where: atAnyPrompt, caller: goesOn,
			how: steps{controlZ, suspended("server"), suspended("worker"), suspended("away"), suspended("stile"), fg, workersExit, serverExits},
		},
	}
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGWINCH} {
		name := unix.SignalName(s)
		rows[name] = row{how: steps{send("stile", s), onlyServerGets(name[len("SIG"):]), workersExit, serverExits}}
	}
	named := map[string]row{}
	for name, r := range rows {
		r.flags += " --signal-command-only"
		r.job = server
		r.needs = "perl"
		r.how = slices.Concat(steps{running(all)}, r.how)
		if r.stay == "" {
			r.gone = all
		}
		named["command-only/"+name] = r
	}
	return named
}

// stile lead runs a service.
func leadRows() map[string]row {
	const lead = "lead $KEY"
	const behindAHolder = "$STILE acquire $KEY --lease 1h >/dev/null; exec %s"
	reload := steps{
		send("stile", syscall.SIGHUP), send("stile", syscall.SIGUSR1), send("stile", syscall.SIGUSR2), send("stile", syscall.SIGALRM),
		pause(1500 * time.Millisecond), // on a terminal, stile waits a second for a hang-up
	}.run
	rows := map[string]row{
		"lead/reload-while-it-waits": {
			stile: lead, command: "sh noting", where: []place{cron, terminal}, caller: behindAHolder,
			how: steps{isInTheQueue, reload, takeAway, running("noting"), term}, then: steps{has("noting.signals", "TERM")},
		},
		// stile needs up to two seconds to rule a hang-up out.
		"lead/reload-after-a-logout": {
			stile: lead, command: "sh noting", where: atThePrompt, caller: behindAHolder, typed: "%s >log 2>&1 &",
			how:  steps{isInTheQueue, press("exit\n"), pause(4 * time.Second), reload, takeAway, running("noting"), term, ended("stile")},
			then: steps{has("noting.signals", "TERM")}, status: anyStatus,
		},
		"lead/reload-while-it-stops": {
			stile: lead, command: "sh stubborn", gone: "stubborn",
			how: steps{term, gotSIGTERM, send("stile", syscall.SIGHUP), nothingComes, create("stubborn.end")},
		},
		"lead/reload-that-ends-the-command": {stile: lead, command: "sh work worker", how: steps{send("stile", syscall.SIGHUP)}, gone: "worker", status: 129},
	}
	hangUpShell := func(s *scene) { signalTo(s.t, s.terminal.cmd.Process.Pid, syscall.SIGHUP) }
	killShell := func(s *scene) { signalTo(s.t, s.terminal.cmd.Process.Pid, syscall.SIGKILL) }
	for name, r := range map[string]row{
		"SIGTERM":                   {how: steps{reload, term}},
		"SIGQUIT":                   {how: steps{send("stile", syscall.SIGQUIT)}, status: 131},
		"SIGHUP-for-lock":           {stile: "lock $KEY", how: steps{send("stile", syscall.SIGHUP)}, status: 129},
		"hang-up":                   {where: atThePrompt, how: steps{hangUpShell}, status: anyStatus},
		"hang-up-in-the-background": {where: atThePrompt, typed: "%s &", how: steps{hangUpShell}, status: anyStatus},
		"slow-hang-up":              {where: atThePrompt, typed: "trap 'kill -HUP $!; sleep 0.1; exit' HUP; %s & wait", how: steps{hangUpShell}, status: anyStatus},
		"death-of-the-shell":        {where: atThePrompt, how: steps{killShell}, status: anyStatus},
	} {
		r.stile = cmp.Or(r.stile, lead)
		r.caller = behindAHolder
		r.how = slices.Concat(steps{isInTheQueue}, r.how, steps{ended("stile")})
		r.lock = stillHeld
		rows["lead/the-wait-ends/"+name] = r
	}
	return rows
}

// The command of stile lead exits in its first term, and runs in the second one.
func backgroundServiceRows() map[string]row {
	const advice = "stay in the foreground"
	warns := []string{advice}
	rows := map[string]row{}
	for name, r := range map[string]row{
		"daemon":            {job: "setsid -f sh work daemon; sh await daemon", stay: "daemon", says: warns},
		"double-fork":       {job: "setsid sh -c 'sh work daemon &'; sh await daemon", stay: "daemon", says: warns},
		"daemon-with-wait":  {flags: "--leftover wait", job: "setsid -f sh work daemon; sh await daemon", stay: "daemon", says: warns},
		"fork":              {job: "sh work child & sh await child", gone: "child", says: warns},
		"fork-with-leave":   {flags: "--leftover leave", job: "sh work child &", stay: "child", says: warns},
		"not-with-wait":     {flags: "--leftover wait", job: "sleep 0.2 &", never: advice},
		"not-after-a-crash": {job: "sh work child & sh await child; exit 1", gone: "child", never: advice},
		"not-by-a-reader":   {job: "echo | (sleep 0.2; cat) &", never: advice},
		"not-by-itself":     {job: "true", where: []place{cron, terminal, pipeline}, caller: "%s; exit", never: advice},
	} {
		r.stile = "lead $KEY"
		r.job = "[ -e first ] && exec sh work second; touch first\n" + r.job
		r.how = steps{running("second"), term}
		rows["lead/background/"+name] = r
	}
	return rows
}

func isInTheQueue(s *scene) {
	s.await("stile waits", func() bool { return strings.Contains(s.stile("holder", s.key, "--json").stdout, `"waiting"`) })
}

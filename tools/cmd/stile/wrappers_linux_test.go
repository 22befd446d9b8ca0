package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/need"
)

// wrapper starts the shell script "$JOB".
type wrapper struct {
	line     string
	before   string
	terminal bool
	root     bool
	relays   bool // it sends its child a SIGTERM of its own
}

var wrappers = map[string]wrapper{
	"none":                 {line: `sh $JOB`},
	"su":                   {line: `su nobody -s /bin/sh -c "sh $JOB; :"`, root: true},
	"su-login":             {line: `su - root -s /bin/sh -c "sh $JOB; :"`, root: true},
	"runuser":              {line: `runuser nobody -s /bin/sh -c "sh $JOB; :"`, root: true},
	"su-in-the-background": {line: `su nobody -s /bin/sh -c "sh $JOB; :" & wait`, root: true},
	"su-and-a-trap":        {line: `su nobody -s /bin/sh -c "sh $JOB; :"`, before: "trap 'exit 1' INT TERM;", root: true},
	"sudo":                 {line: `sudo -u nobody sh -c "sh $JOB; :"`, root: true},
	"sudo-with-a-terminal": {line: `sudo -u nobody sh -c "sh $JOB; :"`, root: true, terminal: true, relays: true},
	"setpriv":              {line: `setpriv --reuid=65534 --regid=65534 --clear-groups sh $JOB`, root: true},
	"script":               {line: `script -qec "sh $JOB; :" /dev/null`},
	"setsid":               {line: `setsid --wait sh $JOB`},
	"nohup":                {line: `nohup sh $JOB`},
	"timeout":              {line: `timeout 1h sh $JOB`, relays: true},
	"xargs":                {line: `xargs -P 2 -n 1 -a $JOB.list sh`},
	"make":                 {line: `make -j 2 -f $JOB.mk`, relays: true},
}

// stubbornJob notes each SIGTERM, and ends only by SIGKILL or when the file $0.end appears.
const stubbornJob = `trap 'echo TERM >>$0.signals' TERM; trap '' HUP INT
echo $$ >$0.pid
until [ -e $0.end ]; do sleep 0.2 & wait; done
bash -c 'echo written > >(sleep 0.3; cat >$0.output)' $0
`

// wrappedJob is a stubbornJob that runs under stile lock and a wrapper.
type wrappedJob struct {
	n          *node
	key, file  string
	secret     string // the file of the admin secret
	pid, stile int
	terminal   *shell // may be nil
}

type ending struct {
	flags    string
	terminal bool
	end      func(t *testing.T, j *wrappedJob)
}

func signalToStile(s syscall.Signal) func(*testing.T, *wrappedJob) {
	return func(t *testing.T, j *wrappedJob) { signalTo(t, j.stile, s) }
}

var endings = map[string]ending{
	"exit":     {flags: "--grace 10s", end: func(t *testing.T, j *wrappedJob) { noError(t, os.WriteFile(j.file+".end", nil, 0o644)) }},
	"SIGTERM":  {end: signalToStile(syscall.SIGTERM)},
	"SIGKILL":  {end: signalToStile(syscall.SIGKILL)},
	"SIGSTOP":  {end: signalToStile(syscall.SIGSTOP), flags: "--lease 4s"},
	"max-hold": {end: func(*testing.T, *wrappedJob) {}, flags: "--max-hold 3s"},
	"soft-break": {flags: "--lease 4s", end: func(t *testing.T, j *wrappedJob) {
		token := strings.TrimSpace(run(t, j.n.env(), "holder", j.key).stdout)
		run(t, j.n.env(), "break", j.key, "--token", token, "--soft", "--yes", "--admin-secret-file", j.secret).want(t, 0)
	}},
	"Ctrl+C": {terminal: true, end: func(_ *testing.T, j *wrappedJob) {
		time.Sleep(1500 * time.Millisecond) // stile looks for the job's sessions five times a second
		j.terminal.send("\x03")
	}},
}

// Whatever wraps a job and whatever ends it, the job is gone before the next holder begins.
func TestWrappersAndEndings(t *testing.T) {
	secret := secretFile(t, "operators")
	n := startNode(t, "--admin-secret-file", secret)
	// The cases mostly wait, so more of them run at once than go test would allow.
	var cases sync.WaitGroup
	turns := make(chan struct{}, 12)
	for wrapperName, w := range wrappers {
		for endingName, e := range endings {
			cases.Go(func() {
				turns <- struct{}{}
				defer func() { <-turns }()
				key := wrapperName + "/" + endingName
				t.Run(key, func(t *testing.T) { tryEnding(t, &wrappedJob{n: n, key: key, secret: secret}, w, e) })
			})
		}
	}
	cases.Wait()
}

func tryEnding(t *testing.T, j *wrappedJob, w wrapper, e ending) {
	said := j.start(t, w, e)
	e.end(t, j)
	// These wrappers hand Ctrl+C to the job, or wait for the job, which ignores signals. So the job is told to end.
	giveUp := time.AfterFunc(5*time.Second, func() { _ = os.WriteFile(j.file+".end", nil, 0o644) })
	defer giveUp.Stop()
	run(t, j.n.env(), "acquire", j.key, "--wait", "30s").want(t, 0)
	if alive(j.pid) {
		t.Errorf("the job runs beside the next holder\n%s", said())
	}
	signals, _ := os.ReadFile(j.file + ".signals") // it is missing if there were none
	if strings.Count(string(signals), "TERM") > 1 && !w.relays {
		t.Errorf("the job has got more than one SIGTERM\n%s", said())
	}
	_, err := os.Stat(j.file + ".end")
	if err == nil && len(signals) == 0 && !strings.HasSuffix(j.key, "/exit") && !e.terminal {
		t.Errorf("the job was never asked to stop\n%s", said())
	}
	output, _ := os.ReadFile(j.file + ".output")
	if strings.HasSuffix(j.key, "/exit") && string(output) != "written\n" {
		t.Errorf("the output is %q when the next holder begins\n%s", output, said())
	}
}

// start returns when the job runs. said returns what stile has printed.
func (j *wrappedJob) start(t *testing.T, w wrapper, e ending) (said func() string) {
	if w.root && os.Getuid() != 0 {
		t.Skip("NOT TESTED: this wrapper needs root")
	}
	need.InPath(t, strings.Fields(w.line)[0])
	dir, err := os.MkdirTemp("", "stile-job-") // t.TempDir is closed to other users
	noError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	noError(t, os.Chmod(dir, 0o777))
	j.file = filepath.Join(dir, "job")
	for suffix, text := range map[string]string{
		"":      stubbornJob,
		".list": j.file + "\n",
		".mk":   "all:\n\tsh " + j.file + "\n",
		".run":  fmt.Sprintf("JOB=%s; echo $PPID >$JOB.stile; %s %s; :\n", j.file, w.before, w.line),
	} {
		noError(t, os.WriteFile(j.file+suffix, []byte(text), 0o644))
	}
	line := fmt.Sprintf("lock %s --grace 1s %s -- sh %s.run", j.key, e.flags, j.file)
	if w.terminal || e.terminal {
		j.terminal = startShell(t, j.n.env())
		j.terminal.send(fmt.Sprintf("cd %s; $STILE %s\n", dir, line))
		said = j.terminal.all
	} else {
		said = begin(t, j.n.env(), strings.Fields(line)...).stderr
	}
	j.pid = awaitJob(t, j.file+".pid")
	j.stile = awaitJob(t, j.file+".stile")
	return said
}

// A daemon stays, however the job ends.
func TestDaemonsStayOutsideTheJob(t *testing.T) {
	n := startNode(t)
	for name, line := range map[string]string{
		"setsid-f":                "setsid -f sh %s",
		"from-a-subshell":         "(setsid sh %s &)",
		"double-fork":             "setsid sh -c 'sh %s &'",
		"double-fork-with-a-pipe": "echo settings | setsid bash -c 'sh %s <&0 &'",
		"with-a-pipe":             "echo settings | setsid -f sh %s",
		"inner-stile":             stile + " lock $STILE_KEY/inner -c 'setsid -f sh %s; sleep 60; :' &",
	} {
		for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			key := fmt.Sprintf("%s/%d", name, s)
			t.Run(key, func(t *testing.T) {
				t.Parallel()
				script, pidFile := jobScript(t, "")
				work, workFile := jobScript(t, "until [ -s "+pidFile+" ]; do sleep 0.01; done")
				p := begin(t, n.env(), "lock", key, "-c", fmt.Sprintf(line+"\nsh %s; :", script, work))
				daemon, worker := awaitJob(t, pidFile), awaitJob(t, workFile)
				signalTo(t, p.cmd.Process.Pid, s)
				within(t, 10*time.Second, "the job has ended", func() bool { return !alive(worker) })
				p.end(t, 20*time.Second)
				if !alive(daemon) {
					t.Errorf("the daemon was ended\n%s", p.stderr())
				}
			})
		}
	}
}

// A script that stops a service for its work often starts the service again in a trap.
func TestADaemonOfTheCleanUpStays(t *testing.T) {
	n := startNode(t)
	for name, flags := range map[string]string{"SIGTERM": "", "max-hold": "--max-hold 4s"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script, pidFile := jobScript(t, "")
			work, workFile := jobScript(t, "")
			line := fmt.Sprintf("trap 'setsid -f sh %s; until [ -s %s ]; do sleep 0.01; done' EXIT; sh %s; :", script, pidFile, work)
			p := begin(t, n.env(), append(strings.Fields("lock "+name+" "+flags+" -- bash -c"), line)...)
			awaitJob(t, workFile)
			if flags == "" {
				signalTo(t, p.cmd.Process.Pid, syscall.SIGTERM)
			}
			daemon := awaitJob(t, pidFile)
			p.end(t, 20*time.Second)
			if !alive(daemon) {
				t.Errorf("the daemon was ended\n%s", p.stderr())
			}
		})
	}
}

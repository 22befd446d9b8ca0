package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stile-lock/stile/conformance/need"
)

// row is one case of the table in jobs_linux_test.go. Its texts for the shell run in a directory
// of their own, which has the scripts of sceneFiles.
type row struct {
	// What the job does.
	stile   string // the arguments before --; by default `lock $KEY`, and a lease of an hour
	flags   string // further arguments
	command string // by default `sh job`
	job     string // the text of the file job

	// Where it runs.
	where   []place // by default cron
	caller  string  // a script around stile, which is its %s
	shell   string  // that runs the caller; by default bash
	typed   string  // the line at the prompt around all that, which is its %s
	needs   string  // a program
	asRoot  bool
	ownNode bool

	// How it ends. These steps begin when the processes in gone and stay run.
	how steps

	// What must follow.
	lock   lockFate
	gone   string // the names of processes that have ended when the next holder begins
	then   steps  // at that moment
	status int    // of the whole line
	stay   string // the names of processes that run after that
	last   steps
	says   []string
	never  string // is said
}

// place is where stile runs.
type place string

const (
	cron       place = "cron"       // without a terminal
	terminal   place = "terminal"   // at the prompt of an interactive bash
	redirected place = "redirected" // there, with its output in a file
	pipeline   place = "pipeline"   // there, with its output in a pipe
)

type lockFate int

const (
	passedOn  lockFate = iota
	stillHeld          // when the processes in gone have ended
	noServer           // so nobody can ask
)

// These are statuses of a row.
const (
	anyStatus = -1
	killed    = 1000 + int(syscall.SIGKILL) // under cron
	cutOff    = 125                         // stile has ended a leftover of a successful command
)

// sceneFiles are the scripts that a row can run with sh. A process gets its NAME from the file NAME.pid.
var sceneFiles = map[string]string{
	"stile":  `echo $$ >stile.pid; exec "$STILE" "$@"`,
	"work":   `echo $$ >$1.pid; exec sleep 100 >/dev/null 2>&1`, // sh work NAME
	"deaf":   `trap '' TERM; . ./work`,                          // sh deaf NAME
	"await":  `until [ -s $1.pid ]; do sleep 0.01; done`,        // sh await NAME
	"asks":   `echo $$ >asks.pid; read -r answer </dev/tty; echo "got $answer" >/dev/tty`,
	"noting": notingJob,
	// gtimeout sends SIGINT to its group as the timeout of uutils does, which doesn't ignore SIGTTOU: sh gtimeout SECONDS COMMAND…
	"gtimeout": `trap : INT; (sleep $1; kill -INT 0) & shift; "$@"; exit 124`,
	// stubborn notes each SIGTERM, and ends only by SIGKILL or when the file stubborn.end appears.
	"stubborn": `trap 'echo TERM >>$0.signals' TERM; trap '' HUP INT
		echo $$ >$0.pid
		until [ -e $0.end ]; do sleep 0.2 & wait; done
		bash -c 'echo written > >(sleep 0.3; cat >$0.output)' $0`,
}

// scene is a row that runs in one place.
type scene struct {
	t        *testing.T
	node     *node
	secret   string // the file of the admin secret
	key, dir string
	process  *process // under cron
	terminal *shell   // elsewhere
	pids     map[string]int

	nodeStoppedAt time.Time
}

// patience is how long a scene waits for what must happen.
const patience = 30 * time.Second

// TestJobs runs the table. To compare a release: go test -run TestJobs -args -stile PATH.
func TestJobs(t *testing.T) {
	t.Parallel()
	secret := secretFile(t, "operators")
	n := startNode(t, "--admin-secret-file", secret)
	// The rows mostly wait, so more of them run at once than go test would allow.
	var all sync.WaitGroup
	turns := make(chan struct{}, 12)
	for name, r := range jobTable() {
		if r.where == nil {
			r.where = []place{cron}
		}
		for _, where := range r.where {
			all.Go(func() {
				turns <- struct{}{}
				defer func() { <-turns }()
				key := name + "/" + string(where)
				t.Run(key, func(t *testing.T) {
					s := &scene{t: t, node: n, secret: secret, key: key, pids: map[string]int{}}
					s.start(r, where)
					s.play(r)
				})
			})
		}
	}
	all.Wait()
}

func (s *scene) start(r row, where place) {
	t := s.t
	if r.asRoot && os.Getuid() != 0 {
		t.Skip("NOT TESTED: this row needs root")
	}
	need.InPath(t, cmp.Or(r.needs, "bash"))
	if r.ownNode {
		s.node = startNode(t)
	}
	line := s.writeFiles(r)
	env := append(s.node.env(), "STILE="+stile, "KEY="+s.key)
	if where == cron {
		cmd := exec.Command("sh", "-c", "exec "+line)
		cmd.Dir = s.dir
		s.process = beginCommand(t, cmd, nil, env) // in a session of its own, as each terminal is
	} else {
		line += map[place]string{redirected: " >output", pipeline: " | cat"}[where]
		s.terminal = startShell(t, env)
		s.terminal.send("cd " + s.dir + "; set -o pipefail; PS1='[$?] '$PS1\n")
		s.terminal.expect("ready> ")
		s.terminal.send(fmt.Sprintf(cmp.Or(r.typed, "%s"), line) + "\n")
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the output:\n%s", s.output())
		}
	})
	s.pid("stile")
	if r.job != "" {
		s.await("the job has begun", func() bool { return s.read("begun") != "" })
	}
	running(r.gone + " " + r.stay)(s)
}

// writeFiles makes the directory, and returns the command line that starts the row there.
func (s *scene) writeFiles(r row) (line string) {
	var err error
	s.dir, err = os.MkdirTemp("", "stile-job-") // t.TempDir is closed to other users
	noError(s.t, err)
	s.t.Cleanup(func() { _ = os.RemoveAll(s.dir) })
	noError(s.t, os.Chmod(s.dir, 0o777))
	for name, text := range sceneFiles {
		s.write(name, text)
	}
	s.write("job", "echo yes >begun\n"+r.job)
	if !strings.Contains(r.flags, "--lease") {
		r.flags += " --lease 1h" // so that only a release frees the key
	}
	line = fmt.Sprintf("sh stile %s %s -- %s", cmp.Or(r.stile, "lock $KEY"), r.flags, cmp.Or(r.command, "sh job"))
	if r.caller == "" {
		return line
	}
	s.write("caller", fmt.Sprintf(r.caller, line))
	return cmp.Or(r.shell, "bash") + " caller"
}

func (s *scene) play(r row) {
	r.how.run(s)
	if r.lock == passedOn {
		s.stile("acquire", s.key, "--wait", patience.String()).want(s.t, 0)
		for name := range strings.FieldsSeq(r.gone) {
			if alive(s.pid(name)) {
				s.t.Errorf("%s runs beside the next holder", name)
			}
		}
	} else {
		ended(r.gone)(s)
	}
	r.then.run(s)
	if r.status != anyStatus {
		returns(r.status)(s)
	}
	if r.lock == stillHeld {
		isHeld(s)
	}
	for name := range strings.FieldsSeq(r.stay) {
		stays(name)(s)
	}
	r.last.run(s)
	for _, text := range r.says {
		s.await("the output has "+text, func() bool { return strings.Contains(s.output(), text) })
	}
	if r.never != "" && strings.Contains(s.output(), r.never) {
		s.t.Errorf("the output has %q", r.never)
	}
}

func (s *scene) await(what string, ok func() bool) { within(s.t, patience, what, ok) }

func (s *scene) stile(args ...string) result { return run(s.t, s.node.env(), args...) }

func (s *scene) write(name, text string) {
	noError(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text+"\n"), 0o644))
}

// read returns the words of a file, with single spaces between them. A missing file is empty.
func (s *scene) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(s.dir, name))
	return strings.Join(strings.Fields(string(text)), " ")
}

// pid waits for a process, which ends with the test.
func (s *scene) pid(name string) int {
	if s.pids[name] == 0 {
		s.await(name+" runs", func() bool { return s.read(name+".pid") != "" })
		s.pids[name] = awaitJob(s.t, filepath.Join(s.dir, name+".pid"))
	}
	return s.pids[name]
}

func (s *scene) output() string {
	if s.terminal != nil {
		return s.terminal.all()
	}
	return s.process.stdout() + s.process.stderr()
}

// step does something to a scene, or checks something.
type step func(*scene)

type steps []step

func (all steps) run(s *scene) {
	for _, one := range all {
		one(s)
	}
}

// These steps act.

func send(name string, signal syscall.Signal) step {
	return func(s *scene) { signalTo(s.t, s.pid(name), signal) }
}

func sendToGroupOf(name string, signal syscall.Signal) step {
	return func(s *scene) {
		group, err := syscall.Getpgid(s.pid(name))
		noError(s.t, err)
		signalTo(s.t, -group, signal)
	}
}

func press(keys string) step { return func(s *scene) { s.terminal.send(keys) } }

func pause(d time.Duration) step { return func(*scene) { time.Sleep(d) } }

func create(file string) step { return func(s *scene) { s.write(file, "") } }

// killBoth kills stile and its watchdog.
func killBoth(s *scene) {
	guard := guardOf(s.t, s.pid("stile"))
	send("stile", syscall.SIGSTOP)(s) // so that it starts no other watchdog
	signalTo(s.t, guard, syscall.SIGKILL)
	send("stile", syscall.SIGKILL)(s)
}

// replaceWatchdog kills the watchdog, and waits for the next one.
func replaceWatchdog(s *scene) {
	first := guardOf(s.t, s.pid("stile"))
	signalTo(s.t, first, syscall.SIGKILL)
	s.await("there is another watchdog", func() bool {
		guard := findGuard(s.pid("stile"))
		return guard > 0 && guard != first
	})
	time.Sleep(200 * time.Millisecond) // for its schedule
}

func stopNode(s *scene) {
	s.node.stop(s.t)
	s.nodeStoppedAt = time.Now()
}

func (s *scene) token() string { return strings.TrimSpace(s.stile("holder", s.key).stdout) }

// takeAway releases the lock behind the back of its holder.
func takeAway(s *scene) { s.stile("release", s.key, "--token", s.token()).want(s.t, 0) }

func softBreak(s *scene) {
	s.stile("break", s.key, "--token", s.token(), "--soft", "--yes", "--admin-secret-file", s.secret).want(s.t, 0)
}

// These steps wait.

func running(names string) step {
	return func(s *scene) {
		for name := range strings.FieldsSeq(names) {
			s.pid(name)
		}
	}
}

func ended(names string) step {
	return func(s *scene) {
		for name := range strings.FieldsSeq(names) {
			s.await(name+" has ended", func() bool { return !alive(s.pid(name)) })
		}
	}
}

// reaped waits until the parent of a process knows that it has ended.
func reaped(name string) step {
	return func(s *scene) { s.await(name+" is reaped", func() bool { return syscall.Kill(s.pid(name), 0) != nil }) }
}

func suspended(name string) step {
	return func(s *scene) { s.await(name+" is suspended", func() bool { return stopped(s.pid(name)) }) }
}

func resumed(name string) step {
	return func(s *scene) { s.await(name+" goes on", func() bool { return !stopped(s.pid(name)) }) }
}

// awaitedByParent waits until the parent of a process sleeps. If a signal comes before its fork has
// returned, timeout(1) exits with 128+N, and neither waits for its command nor dies of the signal.
func awaitedByParent(name string) step {
	return func(s *scene) {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.pid(name)))
		noError(s.t, err)
		parent := regexp.MustCompile(`PPid:\s+(\d+)`).FindSubmatch(status)[1]
		s.await("the parent of "+name+" sleeps", func() bool {
			stat, _ := os.ReadFile(fmt.Sprintf("/proc/%s/stat", parent))
			return strings.Contains(string(stat), ") S ")
		})
	}
}

// shows waits for a text on the terminal, behind the one that it has found last.
func shows(text string) step { return func(s *scene) { s.terminal.expect(text) } }

// gets waits until a file has a text.
func gets(file, text string) step {
	return func(s *scene) {
		s.await(file+" has "+text, func() bool { return strings.Contains(s.read(file), text) })
	}
}

// shellSeesAStop asks the shell for its jobs, until one is suspended.
func shellSeesAStop(s *scene) {
	s.await("the shell sees the stop", func() bool {
		s.terminal.send("jobs\n")
		time.Sleep(50 * time.Millisecond)
		return strings.Contains(s.output(), "Stopped")
	})
}

func nextHolderGets(suffix string) step {
	return func(s *scene) { s.stile("acquire", s.key+suffix, "--wait", patience.String()).want(s.t, 0) }
}

var lastPrompt = regexp.MustCompile(`\[(\d+)\] ready> $`)

// returns waits for the end of the line, or for the next prompt, and checks the status.
func returns(status int) step {
	return func(s *scene) {
		if s.terminal == nil {
			s.process.end(s.t, patience).result().want(s.t, status)
			return
		}
		s.terminal.expect("ready> ")
		got := lastPrompt.FindStringSubmatch(s.output()[:s.terminal.read])
		if got == nil || got[1] != strconv.Itoa(status) {
			s.t.Errorf("the prompt is %q, want the status %d", got, status)
		}
	}
}

// These steps check at once.

func isHeld(s *scene) { s.stile("holder", s.key).want(s.t, 0) }

func stays(name string) step {
	return func(s *scene) {
		if !alive(s.pid(name)) {
			s.t.Errorf("%s was ended", name)
		}
	}
}

func isGone(name string) step {
	return func(s *scene) {
		if alive(s.pid(name)) {
			s.t.Errorf("%s has not ended", name)
		}
	}
}

// hasPendingSIGTSTP reports whether a process has got that signal, and has had no processor since.
func hasPendingSIGTSTP(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, mask, _ := strings.Cut(string(status), "ShdPnd:")
	var pending uint64
	_, err := fmt.Sscanf(mask, "%x", &pending)
	return err == nil && pending&(1<<(syscall.SIGTSTP-1)) != 0
}

// doesNotRun checks that a process is suspended, or has ended.
func doesNotRun(name string) step {
	return func(s *scene) {
		if hasPendingSIGTSTP(s.pid(name)) { // the shell waits only for its own children to stop
			suspended(name)(s)
		}
		if !stopped(s.pid(name)) && alive(s.pid(name)) {
			s.t.Errorf("%s runs", name)
		}
	}
}

func has(file, text string) step {
	return func(s *scene) {
		got := s.read(file)
		if got != text {
			s.t.Errorf("%s has %q, want %q", file, got, text)
		}
	}
}

func saysNothing(s *scene) {
	if s.output() != "" {
		s.t.Error("something was said")
	}
}

func tookAtLeast(d time.Duration) step {
	return func(s *scene) {
		if s.process.took < d {
			s.t.Errorf("stile has ended after %v", s.process.took)
		}
	}
}

// ignores checks the line SigIgn of /proc, which the job has copied into the file ignored.
func ignores(signal syscall.Signal) step {
	return func(s *scene) {
		var mask uint64
		_, err := fmt.Sscanf(s.read("ignored"), "SigIgn: %x", &mask)
		if err != nil || mask>>(signal-1)&1 == 0 {
			s.t.Errorf("%v is not ignored: %q, %v", signal, s.read("ignored"), err)
		}
	}
}

// endedWithin checks the times of the stubborn job after stopNode, which no renewal can follow.
func endedWithin(lease time.Duration) step {
	return func(s *scene) {
		end := s.nodeStoppedAt.Add(lease)
		signals, err := os.Stat(filepath.Join(s.dir, "stubborn.signals"))
		noError(s.t, err)
		if !signals.ModTime().Before(end) {
			s.t.Errorf("SIGTERM came %v after the end of the lease", signals.ModTime().Sub(end))
		}
		// stile doesn't try to release an expired lock, which would take 5 s.
		late := s.process.began.Add(s.process.took).Sub(end)
		if late > 3*time.Second {
			s.t.Errorf("stile has ended %v after the lease", late)
		}
	}
}

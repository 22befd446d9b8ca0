package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/threads"
)

// running has the arguments that lock, lead and once share.
type running struct {
	Key     string   `arg:"" help:"The key: 1 to 255 bytes without spaces."`
	Command []string `arg:"" optional:"" passthrough:"partial" help:"The command and its arguments, after --."`
	leasing
	Grace    time.Duration `short:"k" placeholder:"DURATION" help:"Time from SIGTERM to SIGKILL when the lock is about to be lost (a third of the lease, at most 10s)."`
	Shell    string        `short:"c" placeholder:"COMMAND" help:"Run this command line with $$SHELL, or with /bin/sh if SHELL is unset, nologin or false."`
	Leftover string        `enum:"end,wait,leave" default:"end" help:"What to do with processes that the command leaves behind: end them (those that read from a pipe get to finish), wait for them while holding KEY, or leave them running without the lock. Without this flag, they get a second to exit, or up to --grace while they are busy. stile then ends them, and exits with 125 if the command has succeeded."`

	SignalCommandOnly bool `help:"While the command runs, send signals to it alone and not to its child processes, as servers such as Celery and gunicorn expect. SIGKILL still goes to all processes."`

	isService bool // another machine waits to take over, so leftovers get no time to exit
}

type lockCommand struct {
	waiting
	sharing
	running
	valuing
	Also  []string `sep:"none" placeholder:"KEY" help:"Hold this key, too: all keys or none, with one --wait for all. Give the flag once for each key."`
	Quiet bool     `short:"q" help:"Print nothing if KEY was not acquired, so that cron sends no mail."`

	MaxHold time.Duration `placeholder:"DURATION" help:"End the command when it has held KEY for this long, like 6h: SIGTERM, and SIGKILL after --grace."`

	ConflictExitCode int `short:"E" default:"121" placeholder:"N" help:"Exit status if KEY was not acquired in time (${default})."`
	NoServerExitCode int `default:"122" placeholder:"N" help:"Exit status if no active node answered (${default})."`
	LostExitCode     int `default:"123" placeholder:"N" help:"Exit status if the lock was lost while the command ran (${default})."`
}

// Help is shown by --help, and in the man page.
func (*lockCommand) Help() string {
	return `stile acquires KEY, runs the command with STILE_KEY and STILE_TOKEN in its environment, and releases KEY when the command exits. It renews the lease meanwhile. It reloads secrets and certificates for each connection, so you can change them while the command runs.

    stile lock backup -- tar cf /backup/new.tar /data
    stile lock backup --no-wait -c 'tar cf new.tar /data && scp new.tar other:'

The lock covers the command and every process that it starts, which together are the job. To start a daemon that keeps running without the lock, use setsid -f.

Ctrl+C interrupts the job. When the job has exited, stile releases KEY and stops the calling script too, even if the command handled the signal. The exception is a wrapper that takes Ctrl+C for a terminal of its own, such as script or ssh -t: stile then sees only its exit status, so the calling script goes on.

Ctrl+Z suspends the job and stile, so the lease is not renewed. Type fg soon, because the job is ended before the lease expires.

If you send a signal to stile, it passes the signal on to the whole job, or with --signal-command-only to the command alone. A signal that was ignored when stile started, as under nohup, stays ignored. If you suspend only the command (kill -STOP), stile keeps the lock.

If stile can't renew the lease, it sends the job SIGTERM, and SIGKILL after --grace, both before the lease expires. If stile itself is suspended or killed, a watchdog process does this. After a kill, the watchdog also releases KEY as soon as the job and its daemons have exited. Nothing can stop the job in time if the whole machine is paused, so the protected resource should refuse a STILE_TOKEN lower than the highest it has seen.

stile can't send signals to a command that runs as another user, as with sudo. If a signal fails, stile warns and holds KEY until the command exits. Run stile under sudo instead: sudo stile lock KEY -- COMMAND.

Several clients can hold KEY at the same time. With --share 3, up to three commands run at once across all machines. With --shared, any number of readers run, and a client without --shared is a writer. The queue stays FIFO. The holders of a shared key work at the same time, so use an exclusive lock for writes whose order matters.

    stile lock api --share 3 -- ./crawl
    stile lock cache --shared -- ./read
    stile lock cache -- ./rebuild

With --also, stile acquires several keys in sorted order, as all clients do, so two such commands can't deadlock. STILE_TOKENS then has the tokens in the order of the command line, with spaces between them. If any key is lost, the command is ended.

    stile lock accounts/1 --also accounts/2 -- ./transfer

If five machines run stile lock, the command runs five times, one after the other. To run it on one machine only, see stile once and stile lead.

Exit status: the command's, or 128+N if signal N ended it; 130 after Ctrl+C, 121 the lock was busy, 122 no server, 123 the lock was lost, 124 ended by --max-hold, 125 stile itself failed, or has ended a leftover process, 126 the command can't be started, 127 it was not found.`
}

func (k *lockCommand) check(a *app) (command job.Command, err error) {
	if err := cmp.Or(k.waiting.check(), k.sharing.check()); err != nil {
		return command, err
	}
	if k.MaxHold < 0 {
		return command, failed(ExitFailure, "--max-hold can't be negative: give a duration like 6h")
	}
	for _, code := range []struct {
		flag string
		is   int
	}{{"--conflict-exit-code", k.ConflictExitCode}, {"--no-server-exit-code", k.NoServerExitCode}, {"--lost-exit-code", k.LostExitCode}} {
		if err := checkStatus(code.flag, code.is); err != nil {
			return command, err
		}
	}
	return k.running.check("lock", a)
}

func checkStatus(flag string, is int) error {
	if is < 0 || is > 255 {
		return failed(ExitFailure, "%s %d is not an exit status: want 0 to 255", flag, is)
	}
	return nil
}

// check validates the flags and finds the command. name is lock, lead or once.
func (k *running) check(name string, a *app) (command job.Command, err error) {
	if !job.Supported {
		return command, failed(ExitFailure, "%s needs a Unix system: use acquire, keep and release here", name)
	}
	if k.keyIsMissing(a.line) {
		return command, failed(ExitFailure, "no KEY before --: stile %[1]s KEY -- COMMAND…; if KEY begins with a dash, write: stile %[1]s -- -KEY -- COMMAND…", name)
	}
	if err := checkLease(k.Lease); err != nil {
		return command, err
	}
	if k.Grace == 0 {
		k.Grace = job.DefaultGrace(k.Lease)
	}
	if k.Grace < 0 || k.Grace > job.MaxGrace(k.Lease) {
		return command, failed(ExitFailure, "--grace %v does not fit --lease %v: give at most half of the lease, which leaves time to renew it", k.Grace, k.Lease)
	}
	args := k.Command
	if len(args) > 0 && args[0] == "--" {
		args = args[1:]
	}
	if k.Shell != "" {
		if len(args) > 0 {
			return command, failed(ExitFailure, "--shell and a command exclude each other: give one of them")
		}
		shell := os.Getenv("SHELL")
		switch filepath.Base(shell) {
		case ".", "nologin", "false": // unset, or a service account's
			shell = "/bin/sh"
		}
		args = []string{shell, "-c", k.Shell}
	}
	if len(args) == 0 {
		return command, failed(ExitFailure, "no command: stile %s %s -- COMMAND…; `stile acquire` takes a lock without one", name, keyInHint(k.Key))
	}
	if hint := k.splitKey(name); hint != "" {
		a.warn("warning: %s", hint)
	}
	command.Args = args
	// Check before the wait, so that a mistyped command fails at once.
	command.Path, err = exec.LookPath(args[0])
	isCommandLine := len(args) == 1 && strings.Contains(args[0], " ")
	if err != nil && isCommandLine {
		err = fmt.Errorf("%w; to run a command line with a shell, give -c in place of --", err)
	}
	if err != nil {
		return command, cannotRun(err)
	}
	return command, nil
}

// keyIsMissing reports whether the command line has its only -- before the
// KEY: what was meant as the command would be taken for the key.
func (k *running) keyIsMissing(line []string) bool {
	before := line[:len(line)-len(k.Command)] // up to the KEY, or flags behind it
	if k.Shell != "" && len(k.Command) == 0 || len(k.Command) > 0 && k.Command[0] == "--" {
		return false
	}
	at := slices.Index(before, "--")
	return at >= 0 && at < len(before)-1
}

// run runs the command for at most maxHold; 0 means no limit. The caller renews
// the lock. locks are its parts, beginning with that of KEY.
func (k *running) run(a *app, command job.Command, lock job.Lease, locks []*client.Lock, maxHold time.Duration, signals chan os.Signal) (job.Outcome, error) {
	release, err := a.releaseOrder(locks)
	if err != nil {
		return job.Outcome{}, fmt.Errorf("can't prepare the command's watchdog: %w", err)
	}
	var tokens []uint64
	for _, l := range locks {
		tokens = append(tokens, l.Token())
	}
	// An account's max-hold or max-lease can leave less than the grace.
	grace := min(k.Grace, job.MaxGrace(shortestLease(locks)))
	// An enclosing stile lock may have set these.
	env := slices.DeleteFunc(os.Environ(), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return slices.Contains([]string{"STILE_KEY", "STILE_TOKEN", "STILE_TOKENS", jobTokensVariable}, name)
	})
	command.Env = append(env, "STILE_KEY="+k.Key, "STILE_TOKEN="+strconv.FormatUint(tokens[0], 10), jobTokensEntry(locks))
	if len(tokens) > 1 {
		command.Env = append(command.Env, "STILE_TOKENS="+strings.Trim(fmt.Sprint(tokens), "[]"))
	}
	a.log.Flush() // stile's lines come before those of the command, and the lock is renewed meanwhile
	var endAt time.Time
	if maxHold > 0 {
		endAt = time.Now().Add(maxHold)
	}
	threads.Reserve(threads.OfStile)
	return job.Run(command, allLocks[*client.Lock]{lock, locks}, job.Options{
		EndAt: endAt, Release: release, SignalCommandOnly: k.SignalCommandOnly,
		Lease: k.Lease, Grace: grace, Leftover: job.Leftover(k.Leftover), Signals: signals, Warn: a.warn,
		Patient: a.given["leftover"] == 0 && !k.isService,
		NotRenewed: func() {
			if job.MaxGrace(shortestLease(locks)) < grace*9/10 {
				a.warn("the servers have granted ever shorter leases: has the account reached its max-hold?")
				return
			}
			a.sayWhyNotRenewed(lock)
		},
	})
}

func shortestLease(locks []*client.Lock) time.Duration {
	return slices.MinFunc(locks, func(a, b *client.Lock) int { return cmp.Compare(a.Lease(), b.Lease()) }).Lease()
}

// catchSignals catches the terminating signals until the process exits, so that a
// late one can't replace the command's status.
func catchSignals() chan os.Signal {
	signals := make(chan os.Signal, 32)
	job.Catch(signals)
	// A closed stderr must not kill stile and leave the command unsupervised.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return signals
}

func cannotRun(err error) error {
	status := ExitCannotRun
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		status = ExitNotFound
	}
	return failed(status, "%w", err)
}

func (k *lockCommand) Run(a *app) error {
	command, err := k.check(a)
	if err != nil {
		return err
	}
	// From here on a signal ends the wait, or goes to the command.
	signals := catchSignals()
	c, err := a.connectUnlessSignal(signals)
	if err != nil {
		return err
	}
	defer c.Close()
	keys := append([]string{k.Key}, k.Also...)
	k.awaitsNode = true
	k.quiet = k.Quiet
	lock, err := a.acquire(c, keys, k.waiting, k.Lease, signals, k.sharing.option(), client.Value(k.Value), client.Renewed())
	if err != nil {
		return k.withStatus(err)
	}
	var locks []*client.Lock
	for _, key := range keys {
		locks = append(locks, lock.Lock(key))
	}
	out, err := k.run(a, command, lock, locks, k.MaxHold, signals)

	ended := !time.Now().Before(lock.Expires())
	releaseErr := a.release(lock, signals)

	var start *job.StartError
	switch {
	case errors.As(err, &start):
		return cannotRun(err)
	case errors.Is(err, job.ErrTooLate):
		return failed(k.LostExitCode, "%w", err)
	case err != nil:
		return err
	case out.Lost:
		return failed(k.LostExitCode, "the lock of %q was lost while the command ran: its last work may have been unprotected", strings.Join(keys, " "))
	case errors.Is(releaseErr, client.ErrNotHeld), ended && releaseErr != nil:
		text := fmt.Sprintf("the lock of %q was lost before the command ended: its last work may have been unprotected", strings.Join(keys, " "))
		if out.Status == 0 {
			return failed(k.LostExitCode, "%s", text)
		}
		a.warn("%s", text)
	case errors.Is(releaseErr, context.DeadlineExceeded):
		a.warn("the release reached no server: the lease is about to expire, and then the lock is free")
	case releaseErr != nil:
		a.warn("the lock could not be released: it becomes free at the end of its lease, in about %v: %v", time.Until(lock.Expires()).Round(time.Second/10), releaseErr)
	}
	if out.TimeUp {
		return &exitError{status: ExitTimeUp}
	}
	if out.Status != 0 || out.Interrupted {
		return endedAs(out)
	}
	return a.checkLeftovers(out)
}

// checkLeftovers fails a successful command whose background work was cut off, unless the user has chosen that.
func (a *app) checkLeftovers(out job.Outcome) error {
	if out.EndedProcesses == "" || a.given["leftover"] > 0 {
		return nil
	}
	return failed(ExitFailure, "the command has succeeded, but stile had to end what it left behind, whose work may be incomplete: %s. "+
		"For a mere helper, such as Git's credential cache, give --leftover end to accept its end, or --leftover leave to let it run without the lock. "+
		"For work that must finish, give --leftover wait, which holds the lock for as long as any such process runs", out.EndedProcesses)
}

// endedAs is the error that makes stile end as its command did, or by Ctrl+C.
func endedAs(out job.Outcome) error {
	return &exitError{status: out.Status, interrupted: out.Interrupted, ofTerminal: out.CallerMissedIt}
}

// sayWhyNotRenewed prints the last refusal, or the state of each server. It gets them
// from the error of a keep with a tiny timeout.
func (a *app) sayWhyNotRenewed(lock job.Lease) {
	ctx, cancel := context.WithTimeout(a.ctx, time.Millisecond)
	defer cancel()
	var e *client.Error
	var refusal *client.ServerError
	if err := lock.Keep(ctx, 0); errors.As(err, &refusal) {
		a.warn("the last renewal was refused: %v", refusal)
	} else if errors.As(err, &e) && len(e.Addrs) > 0 {
		_, text := noServer(worded(e, "no server renews the lease"), e)
		a.warn("%s", a.forURL(text))
	}
}

const (
	// hurriedRelease is how long a release is tried after a signal.
	hurriedRelease = time.Second
	// sameSignal is the time within which two signals count as one. timeout(1) and
	// service managers signal both the process and its group.
	sameSignal = 100 * time.Millisecond
)

// release releases the lock after the command has ended. It ignores earlier signals. A new signal limits the release to
// a second, and another one ends the process.
func (a *app) release(lock *client.Locks, signals <-chan os.Signal) error {
	for len(signals) > 0 {
		<-signals
	}
	ctx, cancel := context.WithCancel(a.ctx)
	defer cancel()
	go func() {
		var first time.Time
		for {
			select {
			case s := <-signals:
				switch now := time.Now(); {
				case !job.Ends(s):
				case first.IsZero():
					first = now
					hurry := time.AfterFunc(hurriedRelease, cancel)
					defer hurry.Stop()
				case now.Sub(first) > sameSignal:
					a.exit(job.Status(s))
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return releaseWithinLease(ctx, lock)
}

// withStatus puts in the statuses that the user chose.
func (k *lockCommand) withStatus(err error) error {
	status, text := explain(err)
	notObtained := status == ExitNotObtained
	switch status {
	case ExitNotObtained:
		status = k.ConflictExitCode
	case ExitNoServer:
		status = k.NoServerExitCode
	}
	if text == "" {
		var e *exitError
		errors.As(err, &e)
		return e // a signal
	}
	if k.Quiet && notObtained {
		return &exitError{status: status}
	}
	return failed(status, "%s", text)
}

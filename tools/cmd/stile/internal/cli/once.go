package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/spelling"
)

type onceCommand struct {
	Every string        `required:"" placeholder:"PERIOD" help:"A period that is aligned to the clock: minute, 15minutes (any number that divides 60), hour, day, week or month. A duration like 90m instead sets the minimum time between two runs."`
	Zone  string        `placeholder:"NAME" help:"The time zone of an aligned period, like Europe/Madrid (default: this machine's)."`
	Wait  time.Duration `short:"w" default:"5s" placeholder:"DURATION" help:"How long to wait while another machine runs the command (${default}, and up to 60s until that machine has shown a sign of life). If that run fails in this time, the command runs here."`
	running
	MaxHold          time.Duration `placeholder:"DURATION" help:"End the command when it has run for this long, like 6h: SIGTERM, and SIGKILL after --grace."`
	ConflictExitCode int           `short:"E" default:"0" placeholder:"N" help:"Exit status if another machine has run the command, or runs it now (${default})."`
}

// Help is shown by --help, and in the man page.
func (*onceCommand) Help() string {
	return `In each period, one of the machines that run stile once runs the command. The others do nothing and exit with 0, so that each can have the same line in its crontab:

    0 3 * * * stile once nightly --every day -- /usr/local/bin/nightly
    */15 * * * * stile once sync --every 15minutes -- /usr/local/bin/sync

If the line has &&, | or >, give all of it to bash -o pipefail -c. Otherwise the machines that skip the command still run the rest of the line. Without pipefail, a failed dump would count as done:

    0 4 * * * stile once backup --every day -- bash -o pipefail -c 'dump | gzip >db.gz && upload db.gz'

When the command succeeds, the servers keep a record on KEY until the period is over: who ran it, and when. stile holder KEY prints the record, and so does stile once on a terminal or with -v. Use KEY for nothing else, because stile mistakes any other lock on KEY for a running command, and skips the run silently. The clocks of the machines must agree within 5 seconds; stile warns if a record comes from a clock that is more than 30 seconds ahead of this machine's. After you shorten the period, stile fails while the old record lasts, and prints the command that ends it.

If the command fails, the next machine that asks runs it again. If the machine dies during the run, another machine can take over when the lease has expired. By default, the other machines wait for 5 seconds, and beyond that only until the running machine renews its lease, for a minute at most. So a call that comes after the death takes over, but usually no earlier call is left. With --wait 1h they wait for an hour, but at most for half of the remaining period. A command that hangs blocks all other machines, so limit its time with --max-hold.

For a job that cron or a timer starts, use an aligned period: --every 15minutes begins at :00, :15, :30 and :45, and --every day at midnight, also with daylight saving time. Choose the longest period that fits between two starts, such as --every hour for a job every 6 hours. A duration like --every 15m counts from the start of stile, or from the end of its wait. A late run can therefore block the next run: if the run for 10:00 starts at 10:01, the run at 10:15 is skipped. Only 5 seconds of lateness are tolerated. The period can be up to 372 days long. An account's max-lease limits it too, and so does the servers' --max-lease below cluster version 5. A week needs a limit of 168h, and a month needs 744h.

The command can still run twice: servers without --replication quorum grant KEY on both sides of a network partition, and servers with --replication async can forget their locks in a crash or a restart. A paused machine may resume while another machine runs the command. If that would do harm, the protected resource should refuse a STILE_TOKEN lower than the highest it has seen.

Signals, the lease and leftover processes work as in stile lock. A run counts as done even if stile then fails because of a leftover process. If you press Ctrl+C, or stile gets SIGTERM, SIGINT, SIGQUIT or SIGHUP, the run doesn't count, even if the command exits with 0. Another machine can then run the command, and stile exits with 128+N.

If no server is available when the command ends, stile keeps trying to store the record until the lease ends. If that fails, stile says "the job ran, but that is not recorded".

Exit status: that of the command; 0 if another machine has run it, or runs it now; 122 no server, 123 the lock was lost while the command ran, or the run is not recorded, 124 ended by --max-hold, 125 stile itself failed, or has ended a leftover process, 126 the command can't be started, 127 it was not found, 128+N stopped by signal N.`
}

func (k *onceCommand) Run(a *app) error {
	period, err := k.period()
	if err != nil {
		return err
	}
	if k.Wait < 0 || k.MaxHold < 0 {
		return failed(ExitFailure, "--wait and --max-hold can't be negative: give a duration like 1h")
	}
	opts := []client.AcquireOption{client.Lease(k.Lease)}
	if a.given["wait"] > 0 {
		opts = append(opts, client.Wait(cmp.Or(k.Wait, -1))) // the client takes 0 for no limit
	}
	if err := checkStatus("--conflict-exit-code", k.ConflictExitCode); err != nil {
		return err
	}
	command, err := k.check("once", a)
	if err != nil {
		return err
	}
	signals := newRelay(a.ctx)
	c, err := a.connect(signals.ctx, client.Logger(slog.New(onceWarnings{a})))
	if err != nil && signals.got() != nil {
		return interrupted(signals.got())
	}
	if err != nil {
		return err
	}
	defer c.Close()

	var out job.Outcome
	var runErr error
	ran := false
	stopSaying := a.sayIfNoServer(c)
	stopLooking := a.sayIfOwnLock(c, k.Key)
	result, err := c.RunOnce(signals.ctx, k.Key, period, func(ctx context.Context, lock *client.Lock) error {
		stopSaying()
		stopLooking()
		ran = signals.during(func(signals chan os.Signal) {
			out, runErr = k.run(a, command, lock, []*client.Lock{lock}, k.MaxHold, signals)
		})
		if !ran || runErr != nil || out.Status != 0 || out.Lost || out.TimeUp {
			return errors.New("the command failed") // so that the next machine tries
		}
		if signals.stoppedBy() != nil || out.Interrupted {
			signals.end() // so that the client doesn't count the job as done
			return nil
		}
		// The record is sent for up to a whole lease, which a signal cuts short.
		context.AfterFunc(signals.ctx, func() { time.AfterFunc(hurriedRelease, func() { _ = c.Close() }) })
		return nil
	}, opts...)
	stopSaying()
	stopLooking()

	switch {
	case !ran && signals.ctx.Err() != nil:
		return interrupted(signals.got())
	case !ran && err != nil:
		return k.refused(a, err)
	case !ran:
		switch {
		case !a.Verbose && !onTerminal(a.Err):
		case result.Skipped:
			a.warn("nothing to do: %s has run %q at %s, for the period until %s", shown.Text(result.By), k.Key, result.At.Local().Format(time.RFC3339), result.Until.Local().Format(time.RFC3339))
		default:
			a.warn("nothing to do: another machine runs %q now, has run it without a record, or holds it as a lock; `stile keys` shows which", k.Key)
		}
		return withStatus(k.ConflictExitCode)
	case runErr != nil:
		return notStarted(runErr)
	case errors.Is(err, client.ErrNotRecorded):
		return failed(ExitLost, "%s\nAnother machine may run the command again in this period.", strings.TrimPrefix(err.Error(), "stile: "))
	case out.Lost && out.Status == 0 && !out.TimeUp:
		return failed(ExitLost, "the lock of %q was lost while the command ran: %v, and another machine may run it, too", k.Key, client.ErrNotRecorded)
	case out.Lost, errors.Is(err, client.ErrNotHeld):
		return failed(ExitLost, "the lock of %q was lost while the command ran: another machine may run it, too", k.Key)
	case out.TimeUp:
		return withStatus(ExitTimeUp)
	case out.Status != 0:
		return endedAs(out)
	case errors.Is(err, context.Canceled):
		by := cmp.Or(signals.stoppedBy(), signals.got(), os.Interrupt)
		a.warn("the command has exited with 0 after a signal (%v), so it does not count as done: the next machine that asks runs it", by)
		return &exitError{status: job.Status(by), interrupted: by == os.Interrupt, ofTerminal: out.CallerMissedIt}
	case err != nil:
		a.warn("the command is done and its period is over, but the lock could not be released: %v", err)
	}
	err = a.checkLeftovers(out)
	if err != nil {
		a.warn("the run counts as done, because the command has succeeded. To repeat it in this period, end its record with `stile release` and the token that `stile keys` shows")
	}
	return err
}

// longerRecordError is the client's error for the record of a longer period.
type longerRecordError interface {
	error
	Record() (token uint64, until time.Time)
}

// refused is the error of a command that was not run. The client only knows what is left of the
// period: with a lease that is just enough for that, the next whole one would fail again.
func (k *onceCommand) refused(a *app, err error) error {
	longer, isLonger := errors.AsType[longerRecordError](err)
	if isLonger {
		token, until := longer.Record()
		return failed(ExitFailure, "%q has the record of a longer period, until %s, so the command was not run. To end that record, run: %s",
			k.Key, until.Local().Format(time.RFC3339), a.releaseLine(k.Key, token, ""))
	}
	release := unansweredRelease(err)
	if release != nil && errors.Is(release, client.ErrLeaseLost) {
		// The command has not begun, so the outage is the news, and not the loss.
		status, text := noServer(worded(release, "no server has answered within the lease"), release)
		return failed(status, "%s", text)
	}
	longest := map[string]string{"week": "168h", "month": "744h"}[spelling.Word(k.Every, "week", "month")]
	if longest == "" || !strings.HasSuffix(err.Error(), "max-lease") {
		return err
	}
	return fmt.Errorf("%w to %s", err, longest)
}

// unansweredRelease returns the last of the joined errors of a block, if it is that of a release that no server has confirmed.
func unansweredRelease(err error) *client.Error {
	joined, isJoined := err.(interface{ Unwrap() []error })
	if !isJoined {
		return nil
	}
	all := joined.Unwrap()
	e, isOfClient := errors.AsType[*client.Error](all[len(all)-1])
	if !isOfClient || len(e.Addrs) == 0 {
		return nil
	}
	return e
}

func withStatus(status int) error {
	if status == 0 {
		return nil
	}
	return &exitError{status: status}
}

// notStarted is the error of a command that was not started.
func notStarted(err error) error {
	var start *job.StartError
	switch {
	case errors.As(err, &start):
		return cannotRun(err)
	case errors.Is(err, job.ErrTooLate):
		return &exitError{status: ExitLost, err: err}
	}
	return err
}

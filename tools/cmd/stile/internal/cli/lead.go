package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
)

type leadCommand struct {
	running
	valuing
}

// Help is shown by --help, and in the man page.
func (*leadCommand) Help() string {
	return `All machines that run stile lead with the same KEY form a queue. The first one is the leader and runs the command. When the command exits, or the machine dies, the next machine takes over.

    stile lead scheduler --lease 10s -- /usr/local/bin/scheduler

The command must stay in the foreground. For a server with worker processes, give --signal-command-only.

A machine whose command has ended joins the queue again after a pause. If the command keeps exiting quickly, the pause grows from 100ms to 30s. SIGTERM, SIGINT and SIGQUIT end the command and then stile. Other signals are passed to the command, and end stile only if they end the command. While stile waits in the queue, it ignores them, except for the SIGHUP of a terminal that closes.

When a leader's machine dies, the next machine takes over when the --lease expires. If only stile is killed, the next machine takes over as soon as the command has ended. A leader that is cut off from the servers ends its command before the lease expires. Each new leader gets a greater STILE_TOKEN. The protected resource should refuse a token lower than the highest it has seen, because a paused leader doesn't know that it was replaced. Unless the servers run with --replication quorum, each side of a network partition can have a leader, too.

Exit status: stile lead runs until a signal stops it. The status is 0 after SIGTERM, or if the command stops with status 0. Otherwise it is 128+N after signal N. If the command fails while it stops, stile exits with the command's status instead. After Ctrl+C the status is always 130. 125 means that stile itself failed, 126 that the command can't be started, and 127 that it was not found.`
}

func (k *leadCommand) Run(a *app) error {
	command, err := k.check("lead", a)
	if err != nil {
		return err
	}
	k.isService = true
	signals := newServiceRelay(a.ctx)
	// It waits for servers, too, and somebody has to see why nobody leads.
	c, err := a.connect(signals.ctx, a.warnings())
	switch s := signals.got(); {
	case err == nil:
	case s == nil:
		return err
	case s == syscall.SIGTERM:
		return nil
	default:
		return interrupted(s)
	}
	defer c.Close()

	var out job.Outcome
	var runErr error
	ended := false // by a signal, while the command ran
	stopLooking := a.sayIfOwnLock(c, k.Key)
	defer stopLooking()
	err = c.Lead(signals.ctx, k.Key, func(_ context.Context, term *client.Lock) error {
		stopLooking()
		if !signals.during(func(signals chan os.Signal) {
			out, runErr = k.run(a, command, term, []*client.Lock{term}, 0, signals)
		}) {
			return nil
		}
		var start *job.StartError
		switch s := signals.got(); {
		case errors.As(runErr, &start): // and would not be the next time
			signals.end()
		case runErr != nil:
			return runErr
		case endsService(s), s != nil && out.Status == job.Status(s), out.Interrupted:
			ended = true
			signals.end()
		case out.LeftProcesses && out.Status == 0 && !out.Lost:
			a.warn("warning: the command has exited and left a process in the background. A service that makes itself a daemon runs without the lock, " +
				"and every candidate starts it again and again: give it its option to stay in the foreground, such as --foreground or nginx -g 'daemon off;'")
		}
		return fmt.Errorf("the command has ended with status %d", out.Status)
	}, client.Lease(k.Lease), client.Value(k.Value))
	switch s := signals.got(); {
	case signals.ctx.Err() == nil:
		return err
	case out.Interrupted:
		return endedAs(out)
	case ended && out.Status == 0, s == syscall.SIGTERM && (!ended || out.Status == job.Status(s)):
		return nil // as service managers expect it of a stop
	case ended:
		return endedAs(out)
	case s == nil:
		return notStarted(runErr)
	default:
		return interrupted(s)
	}
}

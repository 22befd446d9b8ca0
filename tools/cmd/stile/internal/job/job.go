package job

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// Lease is the part of *client.Lock that Run needs. The caller renews it in the
// background.
type Lease interface {
	Expires() time.Time
	Context() context.Context // ends when the lock is lost
	Keep(ctx context.Context, lease time.Duration) error
}

// Command is what to run: the path of a program, with the arguments, its name
// first, and the environment.
type Command struct {
	Path string
	Args []string
	Env  []string
}

// Leftover says what to do with the processes that the command leaves behind.
type Leftover string

// The choices. Whatever was chosen, a lost lease ends them all.
const (
	EndThem   Leftover = "end"   // SIGTERM, and SIGKILL after the grace; readers of a pipe finish their work first
	AwaitThem Leftover = "wait"  // the lock is held until they have ended, too
	LeaveThem Leftover = "leave" // they keep running without the lock
)

// Options configure Run.
type Options struct {
	Lease    time.Duration // requested at each renewal
	Grace    time.Duration // from SIGTERM to SIGKILL
	Leftover Leftover
	// Patient makes EndThem wait a moment first, because the leftovers may be exiting already.
	Patient bool
	// EndAt is when the command gets SIGTERM; zero means never.
	EndAt time.Time
	// SignalCommandOnly sends Signals and SIGTERM to the command alone, for as long as it runs.
	// SIGKILL and the signals that suspend and resume always go to the whole job.
	SignalCommandOnly bool
	// Signals are passed to the whole job. Run also subscribes the channel to
	// job control signals, so it must be buffered.
	Signals chan os.Signal
	// Warn tells the user what happens to the command. It must not wait for its output, because
	// Run signals the job from the same goroutine (SPEC.md 13.34).
	Warn func(format string, args ...any)
	// NotRenewed is called after a failed renewal has ended the command, to print the
	// reason. It must return quickly.
	NotRenewed func()
	// Release is passed to the guard's ReleaseFunc if this process dies before Run
	// returns. It may have secrets. Without it, the guard releases nothing.
	Release []byte
}

// ReleaseFunc releases the lock in the guard, when the process of Run has died and the job
// is gone. data is Options.Release, or only its beginning if that process died early.
type ReleaseFunc func(ctx context.Context, data []byte) error

// Outcome describes how the command ended.
type Outcome struct {
	Status int  // of the command; 128+n if signal n ended it
	Lost   bool // the lease was lost, or about to be; the command was ended for it
	TimeUp bool // it ran until Options.EndAt, and was told to end

	// LeftProcesses means that the command has exited before a process of its own, which Run
	// has then ended or left running. Daemons count too.
	LeftProcesses bool
	// EndedProcesses names those that Run has ended, although nobody had told the job to stop. It is
	// empty if there were none.
	EndedProcesses string

	// Interrupted means that the command got Ctrl+C, whatever it made of that.
	Interrupted bool
	// CallerMissedIt means that the command had the terminal to itself at the time.
	CallerMissedIt bool
}

// ErrTooLate is the error of Run when so little is left of the lease that the
// command was not started.
var ErrTooLate = errors.New("so little of the lease was left that the command was not started: ask for a longer one")

// StartError is the error of Run when the command can't be started.
type StartError struct {
	Path string
	Err  error
}

func (e *StartError) Error() string { return fmt.Sprintf("can't start %s: %v", e.Path, e.Err) }

// Unwrap returns the reason.
func (e *StartError) Unwrap() error { return e.Err }

// Run executes its own program with these first arguments. For GuardArg, main must
// call Guard. For StartArg, it must call Start with the remaining arguments.
const (
	GuardArg = "__guard"
	StartArg = "__start"
)

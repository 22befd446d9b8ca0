package cli

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
)

// relay passes signals to the running command. If none runs, a signal cancels the
// context, unless it is a reload.
type relay struct {
	ctx context.Context
	end context.CancelFunc

	reloads   bool        // the command is a service, see isReload
	mayHangUp atomic.Bool // there is a terminal, or there was one a moment ago

	mu      sync.Mutex
	command chan os.Signal // nil while none runs
	last    os.Signal      // since the command began, or the one that has ended ctx
	stop    os.Signal      // the first one that has asked a command to stop
}

// stopSignals ask a command to stop. Others, such as SIGUSR1, may only ask for a report.
var stopSignals = []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP}

// endsService reports whether a signal ends stile lead, whatever its command makes of it.
func endsService(s os.Signal) bool {
	return s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGQUIT
}

func newRelay(ctx context.Context) *relay { return new(relay).start(ctx) }

func newServiceRelay(ctx context.Context) *relay {
	r := &relay{reloads: true}
	if hasTerminal() {
		r.mayHangUp.Store(true)
		go r.watchTerminal()
	}
	return r.start(ctx)
}

// watchTerminal notices a logout that has sent no SIGHUP. After that, each SIGHUP is a reload.
func (r *relay) watchTerminal() {
	for hasTerminal() {
		time.Sleep(hangUpLag)
	}
	time.Sleep(hangUpLag) // the terminal's SIGHUP may still be on its way
	r.mayHangUp.Store(false)
}

func (r *relay) start(ctx context.Context) *relay {
	r.ctx, r.end = context.WithCancel(ctx)
	signals := catchSignals()
	go func() {
		for s := range signals {
			r.pass(s)
		}
	}()
	return r
}

func (r *relay) pass(s os.Signal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.command == nil && r.isReload(s) {
		return
	}
	callsStopOff := r.reloads && endsService(r.last) && !endsService(s)
	if r.ctx.Err() == nil && !callsStopOff {
		r.last = s
	}
	if r.command == nil {
		r.end()
		return
	}
	if r.stop == nil && slices.Contains(stopSignals, s) {
		r.stop = s
	}
	select {
	case r.command <- s:
	default: // the channel is full
	}
}

// hangUpLag is how long a terminal may outlast its SIGHUP. A shell signals its jobs before it exits.
const hangUpLag = time.Second

// isReload reports whether a signal is meant for the service alone. It needs r.mu, so that no command
// starts while it waits for a hang-up.
func (r *relay) isReload(s os.Signal) bool {
	if !r.reloads || endsService(s) {
		return false
	}
	if s != syscall.SIGHUP || !r.mayHangUp.Load() {
		return true
	}
	began := time.Now()
	for hasTerminal() && time.Since(began) < hangUpLag {
		time.Sleep(10 * time.Millisecond)
	}
	return hasTerminal()
}

// hasTerminal reports whether this process has a controlling terminal, which a hang-up takes away.
func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	if err == nil {
		_ = tty.Close() // nothing was written
	}
	return err == nil
}

// during calls run with a channel that gets the signals meanwhile. It returns
// false, and does not call it, if a signal came before.
func (r *relay) during(run func(signals chan os.Signal)) bool {
	signals := make(chan os.Signal, 32)
	r.mu.Lock()
	if r.ctx.Err() != nil {
		r.mu.Unlock()
		return false
	}
	r.command, r.last = signals, nil
	r.mu.Unlock()
	run(signals)
	r.mu.Lock()
	r.command = nil
	r.mu.Unlock()
	signal.Stop(signals) // job.Run has subscribed it to the terminal's signals
	return true
}

// got is the latest signal, nil if there was none. For a service, no reload replaces a signal that ends it.
func (r *relay) got() os.Signal {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

// stoppedBy is the signal that has asked a command to stop, nil if there was none.
func (r *relay) stoppedBy() os.Signal {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stop
}

// untilSignal returns a context that a signal ends. stop ends it too, and returns that signal or nil.
func untilSignal(parent context.Context, signals <-chan os.Signal) (_ context.Context, stop func() os.Signal) {
	ctx, cancel := context.WithCancel(parent)
	got := inBackground(func() os.Signal {
		defer cancel()
		select {
		case s := <-signals:
			return s
		case <-ctx.Done():
			return nil
		}
	})
	return ctx, func() os.Signal {
		cancel()
		return <-got
	}
}

// interrupted returns the error for a signal that ended a wait.
func interrupted(s os.Signal) error {
	return &exitError{status: job.Status(s), interrupted: s == os.Interrupt}
}

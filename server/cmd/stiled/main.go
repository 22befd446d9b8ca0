// Stiled is the lock server.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/internal/assembly/service"
	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/peers/clusterloop"
	"github.com/stile-lock/stile/server/internal/serving/admin"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
	"github.com/stile-lock/stile/server/internal/storage/tablefile"
	"github.com/stile-lock/stile/server/internal/system/crash"
	"github.com/stile-lock/stile/server/internal/system/journal"
	"github.com/stile-lock/stile/server/internal/system/logqueue"
)

// Exit statuses.
const (
	exitOK      = 0
	exitFailure = 1 // a temporary error, a shutdown that took too long, or a failed --check
	exitUsage   = 2 // wrong settings, a foreign table, or files of a later release: the next start would fail too
)

// sameSignal is how long after the first signal a second one is ignored: some tools
// signal a process and then its whole group.
const sameSignal = 100 * time.Millisecond

const (
	// maxLogQueue is how many lines of the log wait for a slow reader.
	maxLogQueue = 10_000
	// logAtExit is how long the process waits for that reader at its end.
	logAtExit = time.Second
)

// gcPercent saves memory. Collections are rare anyway, because the node allocates only
// while its lock table grows.
const gcPercent = 50

func main() {
	crash.Abort()
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

func run(args []string, stdout, stderr io.Writer) int {
	if len(args) > 0 && args[0] == "test-server" {
		return testServer(args[1:], os.Stdin, stdout, stderr)
	}
	cfg, err := config.Parse(args, stdout)
	if errors.Is(err, config.ErrHelp) {
		return exitOK
	}
	if err != nil {
		fmt.Fprintf(journal.At(slog.LevelError, stderr), "stiled: %v\n", err)
		if errors.As(err, new(config.Temporary)) {
			return exitFailure
		}
		return exitUsage
	}
	report := func(result string, err error) int {
		if err != nil {
			fmt.Fprintf(journal.At(slog.LevelError, stderr), "stiled: %v\n", err)
			return statusOf(err)
		}
		fmt.Fprintln(journal.At(slog.LevelInfo, stdout), result)
		return exitOK
	}
	warn := func() {
		for _, w := range cfg.Warnings {
			fmt.Fprintf(journal.At(slog.LevelWarn, stderr), "stiled: warning: %s\n", w)
		}
	}
	switch {
	case cfg.Check == config.CheckConfig:
		warn()
		return report(checked(cfg), nil)
	case cfg.Check != "":
		return report(admin.Check(cfg.Admin, cfg.TLSCert != "", cfg.Check))
	case cfg.DiscardLog, cfg.ForceNewCluster:
		warn()
		return report(repair(cfg))
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	// The reader of the log may exit, as tee does at Ctrl+C. That must not kill the
	// node before its handoff.
	signal.Ignore(syscall.SIGPIPE)
	lines := logqueue.New(stderr, maxLogQueue, func(to io.Writer, lost int) {
		logger(cfg, to, stderr).Log(context.Background(), max(slog.LevelWarn, service.Level(cfg)),
			"log lines dropped: the reader was too slow", slog.Int("dropped", lost))
	})
	defer lines.Close(logAtExit)
	log := logger(cfg, lines, stderr)
	if err := serve(cfg, log, lines); err != nil {
		log.Error("stiled failed", slog.Any("error", err))
		return statusOf(err)
	}
	return exitOK
}

// logger returns a logger for w, whose lines end up in stderr.
func logger(cfg *config.Config, w, stderr io.Writer) *slog.Logger {
	plain := func(w io.Writer) *slog.Logger { return service.Logger(cfg, w) }
	if journal.Reads(stderr) {
		return journal.Logger(w, plain)
	}
	return plain(w)
}

// statusOf returns the exit status for an error after the settings were read.
func statusOf(err error) int {
	isOfLaterRelease := errors.Is(err, tablefile.ErrLater) || errors.As(err, new(*versions.LaterError))
	if isOfLaterRelease || errors.Is(err, raftlog.ErrSettings) || errors.Is(err, clusterloop.ErrForeignTable) {
		return exitUsage
	}
	return exitFailure
}

func serve(cfg *config.Config, log *slog.Logger, lines *logqueue.Queue) error {
	// First, so that a signal during the start stops the node.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	var started atomic.Pointer[service.Service]
	exitWhenOverdue(cfg.StopTimeout, func() bool { return started.Load() != nil && started.Load().Stuck() }, log, lines)
	term := watchTerminal(log)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)

	fitDescriptors(cfg)
	n, err := service.Start(cfg, service.Host{
		Log: log, DroppedLogLines: lines.Lost, Memory: limitMemory(log, cfg.MaxHeld),
		Opened: func(store *fencing.Store) error { return awaitClock(cfg, store) },
	})
	if err != nil {
		return err
	}
	defer n.Close()
	started.Store(n)
	// For systemd, a standby is ready too: it listens and redirects clients.
	notify(log, daemon.SdNotifyReady)
	alive, over := context.WithCancel(context.Background())
	defer over()
	go watch(alive, log, n.Check)
	for running := true; running; {
		select {
		case err := <-n.Failed():
			return fmt.Errorf("can't go on: %w", err)
		case s := <-signals:
			log.Info("stiled is stopping", slog.String("signal", s.String()))
			running = false
		case <-hangups:
			if term.closed() {
				log.Info("stiled is stopping", slog.String("signal", "SIGHUP: its terminal was closed"))
				running = false
				break
			}
			n.Reload()
		}
	}
	notifyStopping(log, cfg.StopTimeout)
	first := time.Now()
	go func() {
		s := <-signals
		for time.Since(first) < sameSignal {
			s = <-signals
		}
		log.Warn("stiled got a second signal, and exits without a graceful shutdown", slog.String("signal", s.String()))
		lines.Close(logAtExit)
		os.Exit(exitFailure)
	}()
	n.Stop()
	log.Info("stiled has stopped")
	return nil
}

// awaitClock returns when the clock allows the node a new epoch, or why it never will.
func awaitClock(cfg *config.Config, store *fencing.Store) error {
	if err := fencing.CheckClock(store.Known().N, time.Now(), buildinfo.Built()); err != nil {
		return err
	}
	if len(cfg.PeerList) < 2 { // as a rule at once; see Wait
		time.Sleep(store.Wait(time.Now()))
	}
	return nil
}

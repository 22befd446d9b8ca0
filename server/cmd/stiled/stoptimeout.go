package main

import (
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/stile-lock/stile/server/internal/system/logqueue"
)

// closeLimit is how long after --stop-timeout a working node may take to close its connections and files.
const closeLimit = 2 * time.Second

// exitWhenOverdue ends the process if an orderly stop does not: that needs the main loop and the lock
// table, and either may be stuck. It has its own channel of signals, because the main goroutine may be
// stuck with them. stuck reports whether the orderly stop has no chance.
func exitWhenOverdue(limit time.Duration, stuck func() bool, log *slog.Logger, lines *logqueue.Queue) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		<-signals
		time.Sleep(limit * 9 / 10) // the rest is for the end of the process
		if !stuck() {
			time.Sleep(limit/10 + closeLimit)
		}
		log.Error("stiled exits without a handoff: it has not stopped within --stop-timeout", slog.Duration("stop_timeout", limit))
		lines.Close(logAtExit)
		os.Exit(exitFailure)
	}()
}

// Stiled is the lock server.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/stile-lock/stile/server/admin"
	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/config"
	"github.com/stile-lock/stile/server/fencing"
	"github.com/stile-lock/stile/server/internal/crash"
	"github.com/stile-lock/stile/server/internal/logqueue"
	"github.com/stile-lock/stile/server/internal/versions"
	"github.com/stile-lock/stile/server/node"
)

// Exit statuses.
const (
	exitOK      = 0
	exitFailure = 1 // a temporary error, a shutdown that took too long, or a failed --check
	exitUsage   = 2 // wrong settings, or files of a later release: the next start would fail too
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
	cfg, err := config.Parse(args, stdout)
	if errors.Is(err, config.ErrHelp) {
		return exitOK
	}
	if err != nil {
		fmt.Fprintf(stderr, "stiled: %v\n", err)
		if errors.As(err, new(config.Temporary)) {
			return exitFailure
		}
		return exitUsage
	}
	report := func(result string, err error) int {
		if err != nil {
			fmt.Fprintf(stderr, "stiled: %v\n", err)
			return statusOf(err)
		}
		fmt.Fprintln(stdout, result)
		return exitOK
	}
	switch {
	case cfg.Check != "":
		return report(admin.Check(cfg.Admin, cfg.TLSCert != "", cfg.Check))
	case cfg.DiscardLog, cfg.ForceNewCluster:
		for _, w := range cfg.Warnings {
			fmt.Fprintf(stderr, "stiled: warning: %s\n", w)
		}
		return report(repair(cfg))
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	// The reader of the log may exit, as tee does at Ctrl+C. That must not kill the
	// node before its handoff.
	signal.Ignore(syscall.SIGPIPE)
	lines := logqueue.New(stderr, maxLogQueue, func(to io.Writer, lost int) {
		newLogger(cfg, to).Log(context.Background(), max(slog.LevelWarn, level(cfg)),
			"log lines dropped: the reader was too slow", slog.Int("dropped", lost))
	})
	defer lines.Close(logAtExit)
	log := newLogger(cfg, lines)
	if err := serve(cfg, log, lines); err != nil {
		log.Error("stiled ends", slog.Any("error", err))
		return statusOf(err)
	}
	return exitOK
}

// statusOf returns the exit status for an error after the settings were read.
func statusOf(err error) int {
	if errors.Is(err, node.ErrSettings) || errors.As(err, new(*versions.LaterError)) {
		return exitUsage
	}
	return exitFailure
}

func serve(cfg *config.Config, log *slog.Logger, lines *logqueue.Queue) error {
	// First, so that a signal during the start stops the node.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	term := watchTerminal(log)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)

	store, err := fencing.OpenStore(cfg.StateDir)
	if err != nil {
		return err
	}
	defer store.Close()
	if err := fencing.CheckClock(store.Known().N, time.Now(), buildinfo.Built()); err != nil {
		return err
	}
	if len(cfg.PeerList) < 2 { // as a rule at once; see Wait
		time.Sleep(store.Wait(time.Now()))
	}
	// Open the ports first, so that a failure uses up no epoch.
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return fmt.Errorf("can't listen on --listen %s: %w; give a free address of this machine", cfg.Listen, err)
	}
	defer l.Close()
	var https *tls.Config
	if cfg.TLS != nil {
		https = cfg.TLS.Admin()
	}
	var adminListener net.Listener
	started := func() {}
	if cfg.Admin != "" {
		if adminListener, err = net.Listen("tcp", cfg.Admin); err != nil {
			return fmt.Errorf("can't listen on --admin %s: %w; give another address, or --admin=off for none", cfg.Admin, err)
		}
		defer adminListener.Close()
		starting := admin.Starting
		if cfg.ProxyProtocol {
			starting = admin.StartingBehindProxy
		}
		started = starting(adminListener.(*net.TCPListener), https)
	}
	var web net.Listener
	if cfg.HTTP != "" {
		if web, err = net.Listen("tcp", cfg.HTTP); err != nil {
			return fmt.Errorf("can't listen on --http %s: %w; give a free address of this machine", cfg.HTTP, err)
		}
		defer web.Close()
	}
	fitDescriptors(cfg)
	n, err := start(cfg, store, l, log)
	started()
	if err != nil {
		return err
	}
	defer n.audit.Close(logAtExit)
	defer n.Close()
	addr := l.Addr().String()
	if cfg.Advertise != "" {
		addr = cfg.Advertise
	}
	failed := make(chan error, 4)
	go func() { failed <- n.Node().Serve(l) }()
	go func() { failed <- <-n.Failed() }()
	attrs := []any{
		slog.String("version", buildinfo.Version()), slog.String("commit", buildinfo.Commit()),
		slog.String("listen", l.Addr().String()), slog.String("state_dir", cfg.StateDir),
		slog.Bool("secret", cfg.Secrets != nil), slog.String("tls", tlsMode(cfg)),
	}
	up := "stiled serves"
	if cfg.Self >= 0 {
		up = "stiled listens" // and may be a standby
		attrs = append(attrs, slog.String("peers", cfg.PeerList.String()), slog.Int("id", int(cfg.PeerList[cfg.Self].ID)),
			slog.String("replication", cfg.Replication))
	} else {
		attrs = append(attrs, slog.Uint64("epoch", uint64(n.Epoch())))
	}
	if cfg.Advertise != "" {
		attrs = append(attrs, slog.String("advertise", cfg.Advertise))
	}
	if adminListener != nil {
		attrs = append(attrs, slog.String("admin", adminListener.Addr().String()))
		ac := admin.Config{
			Node: n.Node(), Addr: addr, StateDir: cfg.StateDir, Started: time.Now(), Epoch: n.Epoch, Cluster: n.Status,
			History: n.history, Secrets: cfg.AdminSecrets, ReadSecrets: cfg.ReadSecrets, Accounts: cfg.Accounts, Log: log, DroppedLogLines: lines.Lost,
			FailedReloads: n.lastReload, TokensUsedUp: n.TokensUsedUp, Disk: n.LogStatus, HandOff: n.HandOff,
			ProxyProtocol: cfg.ProxyProtocol,
			Unreachable: func() string {
				if n.PeerConnected() { // something forwards to --listen
					return ""
				}
				return cfg.Unreachable
			},
		}
		if cfg.TLS != nil {
			ac.Certificates = cfg.TLS.Expiries
		}
		srv := admin.New(ac)
		defer srv.Close()
		go func() { failed <- srv.Serve(adminListener, https) }()
	}
	stopHTTP := func(context.Context) error { return nil }
	if web != nil {
		attrs = append(attrs, slog.String("http", web.Addr().String()))
		stopHTTP = serveHTTP(cfg, n, web, log, failed)
	}
	if len(cfg.Environment) > 0 {
		log.Info("settings from the environment", slog.String("variables", strings.Join(cfg.Environment, " ")))
	}
	for _, w := range cfg.Warnings {
		log.Warn(w)
	}
	log.Info(up, attrs...)
	// For systemd, a standby is ready too: it listens and redirects clients.
	notify(log, daemon.SdNotifyReady)
	alive, over := context.WithCancel(context.Background())
	defer over()
	go watch(alive, log, n.check)
	reloads := make(chan os.Signal, 1)
	go n.watchFiles(alive, cfg, log, reloads)
	if cfg.TLS != nil {
		go cfg.TLS.Watch(alive, log)
	}
	for running := true; running; {
		select {
		case err := <-failed:
			return fmt.Errorf("can't go on: %w", err)
		case s := <-signals:
			log.Info("stiled stops", slog.String("signal", s.String()))
			running = false
		case s := <-hangups:
			if term.closed() {
				log.Info("stiled stops", slog.String("signal", "SIGHUP: its terminal was closed"))
				running = false
				break
			}
			select {
			case reloads <- s:
			default: // one is pending
			}
		}
	}
	notifyStopping(log, cfg.StopTimeout)
	first := time.Now()
	go func() {
		s := <-signals
		for time.Since(first) < sameSignal {
			s = <-signals
		}
		log.Warn("stiled exits at once", slog.String("signal", s.String()))
		lines.Close(logAtExit)
		os.Exit(exitFailure)
	}()
	stop, cancelStop := context.WithTimeout(context.Background(), cfg.StopTimeout)
	defer cancelStop()
	// Requests over HTTP come second: during the handoff they follow the role like any client.
	if err := errors.Join(n.Shutdown(stop), stopHTTP(stop)); err != nil {
		log.Warn("connections closed at --stop-timeout before all replies were delivered",
			slog.Duration("stop_timeout", cfg.StopTimeout))
	}
	log.Info("stiled has stopped")
	return nil
}

func level(cfg *config.Config) (l slog.Level) {
	l.UnmarshalText([]byte(cfg.LogLevel)) // config has validated it
	return l
}

func newLogger(cfg *config.Config, w io.Writer) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level(cfg)}
	if cfg.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

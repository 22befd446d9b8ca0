package main

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/admin"
	"github.com/stile-lock/stile/server/config"
)

// tlsMode returns what TLS requires of clients, for the log.
func tlsMode(cfg *config.Config) string {
	switch {
	case cfg.TLS == nil:
		return "none"
	case cfg.TLS.Mutual():
		return "mutual"
	}
	return "server"
}

// checkFilesEvery is the time between two checks of secret and certificate files. A
// change takes effect at the second check that sees it.
const checkFilesEvery = 5 * time.Second

// watchFiles reloads changed secrets and certificates until ctx ends, and all of them
// on SIGHUP. It needs a goroutine of its own: reading a file can block forever, and a
// signal to stop must still be handled.
func (n *running) watchFiles(ctx context.Context, cfg *config.Config, log *slog.Logger, hangups <-chan os.Signal) {
	tick := time.NewTicker(checkFilesEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			n.report(cfg, log, cfg.ReloadChanged(), "")
		case <-hangups:
			all := cfg.Reload()
			if len(all) == 0 {
				log.Info("SIGHUP: this node has no secrets or certificates to reload")
			}
			n.report(cfg, log, all, "SIGHUP: ")
		}
	}
}

// report logs the result for each reloaded file, and keeps the errors for the status.
func (n *running) report(cfg *config.Config, log *slog.Logger, all []config.Reloaded, why string) {
	if len(all) == 0 {
		return
	}
	failed := slices.Clone(n.lastReload())
	for _, r := range all {
		failed = slices.DeleteFunc(failed, func(f admin.FailedReload) bool { return f.Setting == r.What })
		if r.Err != nil {
			failed = append(failed, admin.FailedReload{Setting: r.What, Err: r.Err, At: time.Now()})
			log.Error(why+"changed file is invalid, the previous content stays in force", slog.String("setting", r.What), slog.Any("error", r.Err))
			continue
		}
		attrs := []any{slog.String("setting", r.What)}
		if !r.TLS {
			attrs = append(attrs, slog.Int("accepted", r.Accepted))
		} else {
			leaf := cfg.TLS.Leaf()
			attrs = append(attrs, slog.String("serial", leaf.SerialNumber.Text(16)), slog.Time("expires", leaf.NotAfter))
		}
		if len(r.TwoSecrets) > 0 {
			attrs = append(attrs, slog.String("two_secrets", strings.Join(r.TwoSecrets, " ")))
		}
		for _, w := range r.Warnings {
			log.Warn(w)
		}
		if why == "" {
			log.Info("changed file reloaded", attrs...)
		} else {
			log.Info(why+"reloaded", attrs...)
		}
	}
	n.failedReloads.Store(&failed)
}

// lastReload returns the settings whose files are invalid now.
func (n *running) lastReload() []admin.FailedReload {
	if failed := n.failedReloads.Load(); failed != nil {
		return *failed
	}
	return nil
}

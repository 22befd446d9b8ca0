package service

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/serving/admin"
	"github.com/stile-lock/stile/server/internal/settings/certs"
	"github.com/stile-lock/stile/server/internal/settings/config"
)

// checkFilesEvery is the time between two checks of secret and certificate files. A
// change takes effect at the second check that sees it.
const checkFilesEvery = 5 * time.Second

// Reload has the node read its secrets and certificates again, in the background.
func (s *Service) Reload() {
	select {
	case s.reloads <- struct{}{}:
	default: // one is pending
	}
}

// watchFiles reloads changed secrets and certificates until ctx ends, and all of them
// on Reload. It needs a goroutine of its own: reading a file can block forever, and a
// signal to stop must still be handled.
func (s *Service) watchFiles(ctx context.Context) {
	cfg, log := s.cfg, s.log
	tick := time.NewTicker(checkFilesEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.report(cfg.ReloadChanged(), "")
		case <-s.reloads:
			all := cfg.Reload()
			if len(all) == 0 {
				log.Info("SIGHUP: this node has no secrets or certificates to reload")
			}
			s.report(all, "SIGHUP: ")
		}
	}
}

// report logs the result for each reloaded file, and keeps the errors for the status.
func (s *Service) report(all []config.Reloaded, why string) {
	cfg, log := s.cfg, s.log
	if len(all) == 0 {
		return
	}
	s.node.CloseRevoked() // first, so that an operator can rely on the lines of the log
	if s.http != nil {
		s.http.CloseRevoked()
	}
	failed := slices.Clone(s.lastReload())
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
			for _, e := range cfg.TLS.Expiries() {
				if e.Which == certs.Chain {
					attrs = append(attrs, slog.Time("chain_expires", e.At))
				}
			}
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
	s.failedReloads.Store(&failed)
	s.loop.Mesh().Recheck() // the new secrets or certificates may no longer fit those of the peers
}

// lastReload returns the settings whose files are invalid now.
func (s *Service) lastReload() []admin.FailedReload {
	if failed := s.failedReloads.Load(); failed != nil {
		return *failed
	}
	return nil
}

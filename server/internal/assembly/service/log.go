package service

import (
	"io"
	"log/slog"
	"net"
	"strings"

	"github.com/stile-lock/stile/server/buildinfo"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/system/jsonescape"
)

// Level is the level of --log-level.
func Level(cfg *config.Config) (l slog.Level) {
	_ = l.UnmarshalText([]byte(cfg.LogLevel)) // config has validated it
	return l
}

// Logger returns the logger that the settings ask for.
func Logger(cfg *config.Config, w io.Writer) *slog.Logger {
	opts := &slog.HandlerOptions{Level: Level(cfg)}
	if cfg.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(jsonescape.Writer{To: w}, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// logStart logs the warnings about the settings, and then that the node runs. admin and httpPort may be nil.
func (s *Service) logStart(l, admin, httpPort net.Listener) {
	cfg := s.cfg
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
		attrs = append(attrs, slog.Uint64("epoch", uint64(s.loop.Epoch())))
	}
	if cfg.Advertise != "" {
		attrs = append(attrs, slog.String("advertise", cfg.Advertise))
	}
	if admin != nil {
		attrs = append(attrs, slog.String("admin", admin.Addr().String()))
	}
	if httpPort != nil {
		attrs = append(attrs, slog.String("http", httpPort.Addr().String()))
	}
	if s.forward != nil {
		attrs = append(attrs, slog.String("forward", s.forward.Addr().String()))
	}
	if len(cfg.Environment) > 0 {
		s.log.Info("settings from the environment", slog.String("variables", strings.Join(cfg.Environment, " ")))
	}
	for _, w := range cfg.Warnings {
		s.log.Warn(w)
	}
	s.log.Info(up, attrs...)
}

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

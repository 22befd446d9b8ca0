//go:build unix

package main

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/stile-lock/stile/server/internal/settings/config"
)

// reserved file descriptors are for peers, the admin server, the state directory, and
// connections that the node accepts only to refuse them.
const reserved = 256

// fitDescriptors lowers --max-connections to what the system's limit allows. The node can
// then refuse further clients with an error, and peers can still connect.
func fitDescriptors(cfg *config.Config) {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return
	}
	// The types of its fields differ between systems.
	files := uint64(limit.Cur)
	most := files - min(reserved, files/2)
	perConnection := uint64(1)
	for _, port := range []string{cfg.HTTP, cfg.ListenForward} {
		if port != "" {
			perConnection += 2 // as many clients again, each with a connection to the active node
		}
	}
	most /= perConnection
	if uint64(cfg.MaxConnections) > most {
		cfg.Warnings = append(cfg.Warnings, fmt.Sprintf("--max-connections %d is too high for this process: it can open %d files (ulimit -n), so it accepts %d connections",
			cfg.MaxConnections, files, most))
		cfg.MaxConnections = int(max(most, 1))
	}
}

package service

import (
	"cmp"
	"fmt"

	"github.com/stile-lock/stile/server/internal/core/versions"
	"github.com/stile-lock/stile/server/internal/settings/config"
	"github.com/stile-lock/stile/server/internal/storage/raftlog"
)

// maxVersion is the highest cluster version that these settings allow.
func maxVersion(cfg *config.Config) int {
	return min(cmp.Or(cfg.MaxClusterVersion, versions.Newest), versions.Newest)
}

// checkVersion returns raftlog.ErrSettings if the state directory has a cluster version that the settings don't allow.
func checkVersion(cfg *config.Config, stored int) error {
	if stored <= maxVersion(cfg) {
		return nil
	}
	return fmt.Errorf("%w: state directory %s is at cluster version %d, which never falls, and --max-cluster-version is %d: remove that setting",
		raftlog.ErrSettings, cfg.StateDir, stored, cfg.MaxClusterVersion)
}

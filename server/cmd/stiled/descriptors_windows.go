package main

import "github.com/stile-lock/stile/server/internal/settings/config"

// fitDescriptors does nothing, because Windows has no limit like ulimit -n.
func fitDescriptors(*config.Config) {}

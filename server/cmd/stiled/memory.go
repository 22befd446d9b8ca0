package main

import (
	"log/slog"
	"math"
	"runtime/debug"
)

// limitMemory returns how many bytes the process may use, 0 if it knows no limit. It has Go collect
// garbage before the system's limit is reached.
func limitMemory(log *slog.Logger) int64 {
	own, system := debug.SetMemoryLimit(-1), systemMemory() // the first is GOMEMLIMIT
	limit := min(own, system)
	if limit == math.MaxInt64 {
		return 0
	}
	if system < own {
		debug.SetMemoryLimit(system / 10 * 8)
	}
	log.Info("memory is limited", slog.Int64("limit_mib", limit>>20))
	return limit
}

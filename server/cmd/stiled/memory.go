package main

import (
	"log/slog"
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// bytesPerLock is about how much of a memory limit a held lock with a short key takes: the node fills two fifths of it.
const bytesPerLock = 500

// limitMemory returns how many bytes the process may use, 0 if it knows no limit. It has Go collect
// garbage before the system's limit is reached.
func limitMemory(log *slog.Logger, maxHeld int) int64 {
	own, system := debug.SetMemoryLimit(-1), systemMemory() // the first is GOMEMLIMIT
	isSet := min(own, system) < math.MaxInt64
	if machine, err := memlimit.FromSystem(); err == nil { // an error says that it is unknown
		system = int64(min(uint64(system), machine))
	}
	space := addressSpace()
	mayCrash := space < system
	system = min(system, space)
	limit := min(own, system)
	if limit == math.MaxInt64 {
		return 0
	}
	if system < own {
		debug.SetMemoryLimit(system / 10 * 8)
	}
	attrs := []any{slog.Int64("limit_mib", limit>>20)}
	if mayCrash {
		attrs = append(attrs, slog.String("hint", "under ulimit -v the node can crash before it refuses new locks: "+
			"remove that limit, and use a cgroup's memory limit or GOMEMLIMIT"))
		log.Warn("address space is limited", attrs...)
		return limit
	}
	locks := limit / bytesPerLock
	tooSmall := locks < int64(maxHeld)
	if tooSmall {
		attrs = append(attrs, slog.Int64("max_locks", locks),
			slog.String("hint", "the node refuses new locks at about max_locks, before --max-held: give it more memory if you need more locks"))
	}
	if isSet || tooSmall {
		log.Info("memory is limited", attrs...)
	}
	return limit
}

package main

import (
	"math"
	"os"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"golang.org/x/sys/unix"
)

// systemMemory returns the lowest limit that the control group and ulimit -d set for the heap.
func systemMemory() int64 {
	limit := uint64(math.MaxInt64)
	if group, err := memlimit.FromCgroup(); err == nil { // an error says that there is none
		limit = min(limit, group)
	}
	return min(int64(limit), leftOf(unix.RLIMIT_DATA, 5))
}

// addressSpace estimates what ulimit -v leaves for the heap. That is no limit to rely on: Go reserves address space
// in steps of 64 MiB, and more for each new thread.
func addressSpace() int64 { return leftOf(unix.RLIMIT_AS, 0) }

// leftOf returns what is left of a resource limit, whose use is in a field of /proc/self/statm.
func leftOf(resource, field int) int64 {
	// Resource limits count address space, and the runtime has taken much of that already.
	statm, _ := os.ReadFile("/proc/self/statm")
	pages := strings.Fields(string(statm))
	var r unix.Rlimit
	if unix.Getrlimit(resource, &r) != nil || r.Cur == unix.RLIM_INFINITY || field >= len(pages) {
		return math.MaxInt64
	}
	used, _ := strconv.ParseUint(pages[field], 10, 64)
	left := r.Cur - min(used*uint64(os.Getpagesize()), r.Cur/10*9)
	return int64(min(left, math.MaxInt64))
}

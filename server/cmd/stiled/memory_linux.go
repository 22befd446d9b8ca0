package main

import (
	"math"
	"os"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"golang.org/x/sys/unix"
)

// systemMemory returns the lowest limit that the control group and the resource limits set for the heap.
func systemMemory() int64 {
	limit := uint64(math.MaxInt64)
	if group, err := memlimit.FromCgroup(); err == nil { // an error says that there is none
		limit = min(limit, group)
	}
	// Resource limits count address space, and the runtime has taken much of that already.
	statm, _ := os.ReadFile("/proc/self/statm")
	pages := strings.Fields(string(statm))
	for resource, field := range map[int]int{unix.RLIMIT_AS: 0, unix.RLIMIT_DATA: 5} {
		var r unix.Rlimit
		if unix.Getrlimit(resource, &r) != nil || r.Cur == unix.RLIM_INFINITY || field >= len(pages) {
			continue
		}
		used, _ := strconv.ParseUint(pages[field], 10, 64)
		limit = min(limit, r.Cur-min(used*uint64(os.Getpagesize()), r.Cur/10*9))
	}
	return int64(limit)
}

//go:build unix

package crash

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// forbidCore takes two measures, because a sandbox may deny either one. The node must run there too.
func forbidCore() {
	_ = unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{})
	if runtime.GOOS == "linux" {
		// Linux ignores the limit if it pipes dumps to a program. The filter leaves out all memory: core(5).
		_ = os.WriteFile("/proc/self/coredump_filter", []byte("0"), 0)
	}
}

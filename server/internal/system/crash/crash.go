// Package crash decides how the process ends after a panic, a fatal error of the runtime such as a
// lack of memory, or SIGABRT and SIGQUIT.
package crash

import (
	"os"
	"runtime/debug"
)

// Abort makes a crash end the process by SIGABRT, or on Windows by an exception. Go's default is
// the status 2, which service managers take for wrong settings, so they don't restart the node.
//
// The memory has secrets and private keys, so it goes into no core dump, unless the operator asks
// for one with GOTRACEBACK=crash.
func Abort() {
	if os.Getenv("GOTRACEBACK") != "crash" {
		forbidCore()
	}
	debug.SetTraceback("crash")
}

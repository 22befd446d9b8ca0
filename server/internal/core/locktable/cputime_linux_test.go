package locktable

import (
	"syscall"
	"time"
)

// cpuTime is the processor time that the calling thread has used. Unlike the
// clock it does not run while other programs have the processor.
func cpuTime() time.Duration {
	const thread = 1 // RUSAGE_THREAD
	var u syscall.Rusage
	if err := syscall.Getrusage(thread, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

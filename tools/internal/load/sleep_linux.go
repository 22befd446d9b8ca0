package load

import (
	"runtime"
	"syscall"
	"time"
)

// preciseSleep is some microseconds late. In an idle process time.Sleep is a millisecond
// late, which would count as the server's latency.
func preciseSleep(d time.Duration) {
	runtime.LockOSThread() // timer slack is a setting of the thread
	defer runtime.UnlockOSThread()
	const leastSlack, defaultSlack = 1, 0
	syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, leastSlack, 0)
	defer syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, defaultSlack, 0)
	t := syscall.NsecToTimespec(int64(d))
	syscall.Nanosleep(&t, nil)
}

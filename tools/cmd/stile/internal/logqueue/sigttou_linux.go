package logqueue

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// blockSIGTTOU lets the calling goroutine write to a terminal from the background. After `stty tostop`
// such a write would otherwise suspend stile, and with it the renewal. The process can't ignore the
// signal instead, because stile has to stop together with a job that gets it.
func blockSIGTTOU() (restore func()) {
	runtime.LockOSThread()
	var blocked, before unix.Sigset_t
	blocked.Val[0] = 1 << (unix.SIGTTOU - 1)
	_ = unix.PthreadSigmask(unix.SIG_BLOCK, &blocked, &before) // it fails only for wrong arguments
	return func() {
		_ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil)
		runtime.UnlockOSThread()
	}
}

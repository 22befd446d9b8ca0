//go:build !linux

package logqueue

// blockSIGTTOU does nothing, because Go has no signal mask for one thread here. If the terminal
// suspends stile, the watchdog ends the job in time.
func blockSIGTTOU() (restore func()) { return func() {} }

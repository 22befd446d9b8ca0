package transport

import (
	"time"

	"golang.org/x/sys/unix"
)

// setTCPUserTimeout limits how long sent data may stay unacknowledged. If that fails, the
// kernel's longer default stays.
func setTCPUserTimeout(fd uintptr, d time.Duration) {
	unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
}

// setTCPSteadyRetries has the kernel repeat lost data at a steady pace. With pauses that
// double, heartbeats would be missing for twice as long as the network fault lasted.
func setTCPSteadyRetries(fd uintptr) {
	unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_THIN_LINEAR_TIMEOUTS, 1)
}

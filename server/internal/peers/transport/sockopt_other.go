//go:build !linux

package transport

import "time"

// setTCPUserTimeout does nothing: this system has no such limit. Keepalive notices a
// vanished peer.
func setTCPUserTimeout(uintptr, time.Duration) {}

// setTCPSteadyRetries does nothing: this system has no such option.
func setTCPSteadyRetries(uintptr) {}

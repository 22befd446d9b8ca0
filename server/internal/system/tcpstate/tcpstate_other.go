//go:build !linux

package tcpstate

import "syscall"

// Known says whether this system can answer ClosedByPeer, Ended and Delivered.
const Known = false

// ClosedByPeer reports false, as this system can't tell.
func ClosedByPeer(syscall.Conn) bool { return false }

// Ended reports false, as this system can't tell.
func Ended(syscall.Conn) bool { return false }

// Delivered reports false, as this system can't tell.
func Delivered(syscall.Conn) bool { return false }

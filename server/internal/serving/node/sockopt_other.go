//go:build !linux

package node

// stateOf returns nothing, as this system can't tell. The reader notices the end of the input a
// moment later, and a goroutine writes all answers over TLS.
func stateOf(uintptr) socketState { return socketState{} }

// Package tcpstate asks the kernel how a TCP connection has ended. The end of input does not tell that: a read also
// reports it after a reset that a write has noticed, and after the last alert of TLS.
package tcpstate

// Package connlimit decides what a connection may do under the limits on connections. Like package admit it is pure:
// it does no I/O, reads no clock and starts nothing.
//
// A node has one [Limits], and each connection a [Conn], which is in one of these states:
//
//	             refused very often           over a limit           asks for more
//	Paused <----------------------> Placed <--------------> Restricted ----------> AwaitingPlace ----> Refused
//	             the pause ends        ^      a place is free                           |    asks again
//	                                   +------------------------------------------------+
//	                                                a place becomes free in time
//
// In each state but Placed the connection has a deadline. A pause ends there, and any other connection is closed.
//
//   - conn.go: the states, and what the reader of a connection asks
//   - maxconnections.go: the limits for the node, for an address and for an account
//   - restricted.go: what a connection over a limit may do
//   - evict.go: which restricted connection gives up its slot for a new one
//   - pause.go: the pauses for an account that is refused very often
//   - turns.go: when busy connections take turns
package connlimit

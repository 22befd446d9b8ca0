// Package scripted has servers that do what a scenario says, in order to judge
// the client on the other side: they grant, redirect, refuse, say nothing,
// answer late, twice or in another order, reset connections before an answer,
// accept and never speak, or refuse to be connected to.
//
// A Network holds the servers of one scenario, each on its own port of 127.0.0.1.
// They record all events in one ordered log, with times of the scenario's clock.
// The log shows a client's mistakes even if its caller got the right result.
//
// By default a server grants each acquire at once, and answers all other requests
// successfully. Rules change that for each op.
package scripted

// Package machine is the Go client as a state machine without I/O, goroutines or a clock (SPEC.md 13).
//
// Calls, dials, bytes and the time go in, and [Effect] values come out. One step is [Machine.SetTime],
// any number of inputs, and [Machine.Settle]. Only one goroutine at a time may use a machine and
// anything that belongs to it.
//
// The machine copies the keys of acquires and queries. It keeps all other strings as they are, so the API copies those.
//
// Three kinds of operation send requests. An acquire becomes a [Grant], a keep extends that, and
// the delivery of a release ends it. Each of them owns its requests, and hears what became of them.
//
// The machine itself:
//
//   - machine.go: the state, and the steps
//   - call.go: the wait of a caller, and its result
//   - effects.go: the work for the driver
//   - errors.go: why calls fail (13.14)
//   - warning.go: the count in place of many similar warnings (13.34)
//   - timers.go: the time, and what is due
//   - key_state.go: all that the client has for one key
//   - list.go: a list that does not allocate
//   - closing.go: the end of a client, and the releases that outlast it (13.31)
//
// Connections:
//
//   - address.go: an address, and when two are the same
//   - pool.go: all endpoints, and the rotation (13.1, 13.4, 13.5)
//   - endpoint.go: one address, and when it is dialled again (13.2)
//   - dial.go: one attempt to connect (13.2)
//   - redirect.go: which redirects are followed (13.8, 13.9)
//   - astray.go: connections whose address may lead to a better node by now (13.9)
//   - further.go: further connections to an address whose own is full (13.16)
//   - backlog.go: keeps, releases and cancels that wait for a place on a full connection (13.16)
//   - conn.go: one connection, and the answers that fit nothing (13.13)
//   - pending.go: the request that an answer belongs to (3.2)
//   - hello.go: the profiles of a server (13.20)
//   - silence.go: pings, and dead connections (13.3)
//
// Acquires:
//
//   - acquire.go: the call, its limit on waiting, and its end (13.6)
//   - acquire_request.go: what it sends, and what each answer means (13.6, 13.7, 13.10)
//   - acquire_confirm.go: the count of a new grant, and the keep that confirms a short one (13.11)
//   - route.go: which connection it asks next, and when it gives up (13.7)
//   - nonce.go: its nonce, and where that can be repeated (9.8, 9.9)
//   - order.go: the order of one client's calls and releases for a key (13.17)
//   - second_try.go: an acquire that the client's own released lock has refused (13.24)
//   - several.go: several keys (13.21)
//   - query.go: the question who holds a key (13.20)
//   - long_wait.go: the warning that names the holder (13.27)
//
// Locks:
//
//   - grant.go: a lock from its grant to its end, and the grants that the client knows
//   - lease.go: the count of a lease, and the limit on holding (13.11, 13.28)
//   - shortened.go: the warning of a lease that is shorter than the user asked for (13.33)
//   - keep.go: one keep on its way (13.11)
//   - renewal.go: renewal in the background, and the check after a lost connection (13.18, 13.32)
//   - release.go: the call that releases a lock, and its result (13.12, 13.28)
//   - delivery.go: a release or a cancel on its way (13.12)
//   - fast_release.go: a block that does not wait for the answer to its release (13.24)
//   - resume.go: passing a lock on (13.22)
//   - claim.go: the claim of a resumed lock (13.22)
//   - record.go: the end of a job that runs once per period (13.23)
//   - outstanding.go: the locks for which a closed client keeps its lifelines (13.29, 13.31)
//   - events.go: what the hook hears of a lock
package machine

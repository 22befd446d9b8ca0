"""The client as a state machine without I/O, threads or a clock (SPEC.md 13). test_structure.py keeps it so.

The machine itself:

- machine.py: the state, the inputs, the nonces (9.8), the closing (13.31) and the end after a failure (13.34)
- call.py: the wait of a caller, and its result
- script.py: a call that consists of other calls
- effects.py: the work for the driver
- warning.py: the count in place of many similar warnings (13.34)
- timers.py: what is due
- wire.py: the lines of the protocol (2 to 5)

Connections:

- address.py: an address, and when two are the same
- pool.py: all endpoints, and the rotation (13.1, 13.4, 13.5)
- endpoint.py: one address, its dial, and when it is dialled again (13.2)
- redirect.py: which redirects are followed (13.8, 13.9)
- astray.py: connections to a standby, whose address may lead to the active node by now (13.9)
- further.py: further connections to an address whose own is full (13.16)
- conn.py: one connection (13.13), with its pending requests (3.2), hello (13.20), silence (13.3) and backlog (13.16)
- lifeline.py: when lifelines are dialled, pinged and given up (13.29)

Acquires:

- acquire.py: the call and its requests (13.6, 13.10), and the keep that confirms a short grant (13.11)
- route.py: which connection a call asks next, and when it gives up (13.7)
- order.py: the order of one client's calls for a key (13.17); acquire.py picks the connection that keeps this order
- second_try.py: an acquire that the client's own released lock has refused (13.24)
- several.py: several keys (13.21)
- query.py: the question who holds a key (13.20)
- holding.py: what an answer says of a holder (4.9)
- long_wait.py: the warning that names the holder (13.27)
- once.py, periods.py: which call runs the job of a period (13.23)
- sign_of_life.py: whether the holder of a job's key is alive (13.23)

Locks:

- grant.py: a lock from its grant to its release, with the count of its lease (13.11), the limit on holding (13.28),
  and the condition for a fast release (13.24)
- shortened.py: the warning of a lease that is shorter than the user asked for (13.33)
- keep.py: one keep on its way (13.11)
- renewal.py: renewal in the background, and the check after a lost connection (13.18, 13.32)
- release.py: the release by key and token (13.12)
- delivery.py: a release or a cancel on its way (13.12)
- resume.py: passing a lock on (13.22)
- claim.py: the claim of a resumed lock (13.22)
- record.py: the end of a job that runs once per period (13.23)
- events.py: what the hook hears of a lock
"""

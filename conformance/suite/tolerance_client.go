package suite

import "time"

// These are the tolerances of the client half. Late and AtOnce apply there too.
const (
	// Way allows for the latency of a line on loopback. It is far below any pause that
	// the suite measures.
	Way = 50 * time.Millisecond

	// Slack is the tolerance of the profile basic. It distinguishes 3 s from 10 s on
	// any machine.
	Slack = time.Second

	// Told allows for the latency of a testee's reply, where the client's deadline
	// must not be later than the server's. A wrong client is off by a second.
	Told = 100 * time.Millisecond

	// BeatJitter is the 10 % of the 3 s that SPEC.md 13.2 allows. BeatOff allows for
	// connecting and for load.
	BeatJitter = 300 * time.Millisecond
	BeatOff    = 150 * time.Millisecond

	// CopiesApart and CopiesApartMost bound the time between two copies of a
	// release that are to be 200 ms apart: one may have had to dial.
	CopiesApart     = 150 * time.Millisecond
	CopiesApartMost = 450 * time.Millisecond

	// CopiesFor and CopiesForMost bound the time from the first copy to the
	// last, which is to be 5 s: the last one may fall just before or after the
	// end. After CopiesOver nothing may come.
	CopiesFor     = 4500 * time.Millisecond
	CopiesForMost = 5200 * time.Millisecond
	CopiesOver    = 5500 * time.Millisecond

	// Connecting is how long a client may take to open all its connections before
	// the scenario goes on without some of them.
	Connecting = 2 * time.Second

	// Connected lets the client take note of an answer to its hello before the
	// scenario goes on, and open the second of two connections.
	Connected = 150 * time.Millisecond

	// Idle is the tolerance for the ping of an idle connection after 15 s.
	Idle = time.Second

	// Dropped is the tolerance for dropping an unlisted address after 30 s.
	Dropped = time.Second
)

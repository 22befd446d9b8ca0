package machine

import (
	"log/slog"
	"time"
)

// Effect is work for the driver: one of the types in this file. Those of an ordinary acquire and release
// have one pointer each, so they become an Effect without an allocation.
type Effect any

// Effects on connections.
type (
	// Prepare asks for the credentials and the IP addresses of a dial. The answer is [Conn.Prepared].
	Prepare struct{ Conn *Conn }
	// Dial asks for a connection to [Conn.Target]. The answer is [Conn.Opened] or [Conn.Closed].
	Dial struct{ Conn *Conn }
	// Write says that [Conn.TakeOutput] has bytes.
	Write struct{ Conn *Conn }
	// HalfClose asks to write what is left, to end the output, and to go on reading.
	HalfClose struct{ Conn *Conn }
	// Reset aborts a dial, or closes a connection and discards its unsent bytes (SPEC.md 11.3).
	Reset struct{ Conn *Conn }
)

// Effects for users.
type (
	// Finish says that a call has its result. Its caller must not go on before all other effects of the step
	// are done.
	Finish struct{ Call *Call }
	// Ready says that a connection is live, or that all listed addresses have been tried. It may come again.
	Ready struct{}
	// Ended says that a lock is not held any more. Its work must be told before any byte of this step is
	// written, because those may release the lock.
	Ended struct{ Grant *Grant }
	// Notice says that the lease of a leader is about to end. Stop is that of [Machine.GiveNotice].
	Notice struct{ Stop func(cause error) }
	// Loss tells the hook that an observed lock was lost, or that its release has shown so.
	Loss struct {
		Grant *Grant
		Err   error
		// Waiter is that of a call which waits for the release, and has not finished. It may be nil.
		Waiter any
	}
	// Hold tells the hook that an observed lock has ended.
	Hold struct {
		Grant    *Grant
		Duration time.Duration
	}
	// Reconnect tells the hook that a lost connection is back.
	Reconnect struct {
		Addr     string
		Duration time.Duration
	}
	// Log is a record for the logger.
	Log struct {
		Level slog.Level
		Text  string
		Attrs []any
		// Waiter is that of the unfinished call that has caused the record (SPEC.md 13.34). It may be nil.
		Waiter any
	}
)

// Effects for the lifelines (SPEC.md 13.29). Only a machine with [Settings.HasLifelines] has them.
type (
	// Reached says that an address has a live connection to Target. IsBack says that it was down before.
	Reached struct {
		Address  Address
		IsListed bool
		Target   string
		IsBack   bool
	}
	// Retired says that the client no longer uses a redirect's address, or that an address has moved.
	Retired struct{ Address Address }
	// Untie says that a grant must outlive the process.
	Untie struct {
		Key   string
		Token uint64
	}
	// EndLifelines says that the client is closed, and has no outstanding lock.
	EndLifelines struct{}
)

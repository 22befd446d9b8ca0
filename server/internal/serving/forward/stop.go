package forward

import (
	"context"
	"log/slog"
	"time"
)

// Recovery is how long a client needs between two losses of its connections. A client may fail a
// waiting call that loses them twice within 3 s (SPEC.md 12.8).
const Recovery = 4 * time.Second

// NoteChange is called when the active role has moved or a node has gone. Both make clients connect again.
func (s *Server) NoteChange() { s.changed.Store(new(time.Now())) }

// AwaitRecovery returns when the clients can afford the stop of this node, or after the limit. It does not wait if
// this node has never had a client of --listen-forward.
func (s *Server) AwaitRecovery(limit time.Duration) {
	if !s.hadClient.Load() || s.changed.Load() == nil {
		return
	}
	end := time.Now().Add(limit)
	left := func() time.Duration { return min(Recovery-time.Since(*s.changed.Load()), time.Until(end)) }
	if left() > 0 {
		s.cfg.Log.Info("delaying the stop", slog.String("reason", "the clients of --listen-forward have just had to connect again"))
	}
	for left() > 0 {
		time.Sleep(left())
	}
}

// Linger is called after the handoff. It gives the newest client the time for its hello, and the clients that the
// handoff has refused the time to ask again. Both would take an earlier end for a dead address.
func (s *Server) Linger(ctx context.Context) {
	if !s.hadClient.Load() {
		return
	}
	d := helloTime
	if deadline, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(deadline)/2) // the last answers need time too
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// Close ends the connections that this node passes on.
func (s *Server) Close() { s.end() }

// Package httplimit limits the connections of an HTTP server.
package httplimit

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// limit is the most connections that are open at once. One more replaces the one that has been
// idle longest, and is closed only if none is idle. So a client that opens many idle connections
// can't keep others out.
type limit struct {
	max int

	mu   sync.Mutex
	idle map[net.Conn]time.Time // of all connections, since when; zero while a request is served
}

// New returns the ConnState hook for a server with at most so many connections.
func New(most int) func(net.Conn, http.ConnState) {
	return (&limit{max: most, idle: map[net.Conn]time.Time{}}).state
}

// state is the ConnState hook of the HTTP server.
func (l *limit) state(nc net.Conn, s http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch s {
	case http.StateNew:
		if len(l.idle) >= l.max {
			idlest := nc
			for o, since := range l.idle {
				if !since.IsZero() && (idlest == nc || since.Before(l.idle[idlest])) {
					idlest = o
				}
			}
			delete(l.idle, idlest)
			go func() { _ = idlest.Close() }() // over TLS, it may wait for the client
			if idlest == nc {
				return
			}
		}
		l.idle[nc] = time.Now()
	case http.StateClosed, http.StateHijacked:
		delete(l.idle, nc)
	case http.StateActive, http.StateIdle:
		var since time.Time
		if s == http.StateIdle {
			since = time.Now()
		}
		if _, open := l.idle[nc]; open {
			l.idle[nc] = since
		}
	}
}

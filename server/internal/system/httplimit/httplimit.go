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
	busy map[net.Conn]time.Time // of those, since when; nil unless requests are short
}

// NewForShortRequests returns the ConnState hook for a server with at most so many connections, whose requests
// don't wait. While more than half of its connections are busy, a new one replaces the one that has been busy
// longest: its client sends or reads too slowly.
func NewForShortRequests(most int) func(net.Conn, http.ConnState) {
	return (&limit{max: most, idle: map[net.Conn]time.Time{}, busy: map[net.Conn]time.Time{}}).state
}

// state is the ConnState hook of the HTTP server.
func (l *limit) state(nc net.Conn, s http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.busy, nc)
	switch s {
	case http.StateNew:
		if len(l.idle) >= l.max {
			idlest, among := nc, l.idle
			if len(l.busy) > l.max/2 {
				among = l.busy
			}
			for o, since := range among {
				if !since.IsZero() && (idlest == nc || since.Before(among[idlest])) {
					idlest = o
				}
			}
			delete(l.idle, idlest)
			delete(l.busy, idlest)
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
			if l.busy != nil && s == http.StateActive {
				l.busy[nc] = time.Now()
			}
		}
	}
}

package httplimit

import (
	"container/list"
	"net"
	"net/http"
	"sync"
)

// Waiting limits the connections of a server in which some requests wait for long. The server protects
// those, and admits fewer of them than it has connections. A new connection replaces the unprotected one
// that has gone longest without progress: it is idle, or its client sends too slowly.
type Waiting struct {
	max int

	mu          sync.Mutex
	open        map[net.Conn]*list.Element // in unprotected; nil while it is protected
	unprotected list.List                  // of net.Conn, the next to be replaced first
}

// NewWaiting returns the limit for a server with at most so many connections.
func NewWaiting(most int) *Waiting { return &Waiting{max: most, open: map[net.Conn]*list.Element{}} }

// State is the ConnState hook of the HTTP server.
func (w *Waiting) State(nc net.Conn, s http.ConnState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch s {
	case http.StateNew:
		w.open[nc] = w.unprotected.PushBack(nc)
		if len(w.open) > w.max {
			oldest := w.unprotected.Front().Value.(net.Conn)
			w.forget(oldest)
			go func() { _ = oldest.Close() }() // over TLS, it may wait for the client
		}
	case http.StateActive, http.StateIdle:
		if e := w.open[nc]; e != nil {
			w.unprotected.MoveToBack(e)
		}
	case http.StateClosed, http.StateHijacked:
		w.forget(nc)
	}
}

func (w *Waiting) forget(nc net.Conn) {
	if e := w.open[nc]; e != nil {
		w.unprotected.Remove(e)
	}
	delete(w.open, nc)
}

// Protect keeps a connection from being replaced until end is called. It reports false if that has happened already.
func (w *Waiting) Protect(nc net.Conn) (end func(), ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.open[nc]
	if e == nil {
		return nil, false
	}
	w.unprotected.Remove(e)
	w.open[nc] = nil
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.open[nc] = w.unprotected.PushBack(nc)
	}, true
}

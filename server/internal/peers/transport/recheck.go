package transport

import (
	"errors"
	"time"
)

const (
	// recheckAfter is how long the peers have to reload their files too. Files that are replaced together are
	// reloaded within 10 s, so such a rotation logs no warning.
	recheckAfter = 15 * time.Second
	// recheckAgain is the pause after a recheck that has failed.
	recheckAgain = 2 * time.Second
)

// Recheck tells the mesh that this node's secrets or certificates have changed. The mesh repeats the handshake
// with each connected peer, until that handshake succeeds. So a peer that has missed the change is noticed, and a peer
// that has the new secret keeps its connections.
func (m *Mesh) Recheck() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.watchesSecrets && !m.closed {
		m.watchesSecrets = true
		m.all.Go(m.watchSecrets)
	}
	for _, o := range m.outs {
		select {
		case o.recheck <- struct{}{}:
		default: // a recheck is pending
		}
	}
}

// runRechecks answers the calls of Recheck until the connection ends.
func (m *Mesh) runRechecks(o *out) {
	for {
		select {
		case <-o.recheck:
		case <-o.life.Done():
			return
		}
		pause := m.recheckAfter
		for o.outlives(pause) && !m.recheckOnce(o) {
			pause = m.recheckAgain
		}
	}
}

// outlives waits for the pause, and reports whether the connection is still open.
func (o *out) outlives(pause time.Duration) bool {
	select {
	case <-time.After(pause):
		return true
	case <-o.life.Done():
		return false
	}
}

// recheckOnce does a handshake on a new connection, and reports whether the handshake has succeeded.
func (m *Mesh) recheckOnce(o *out) bool {
	// The dial has the number 0, so every release takes it for a late one, and keeps the open connection.
	nc, theirs, _, err := m.connect(&out{peer: o.peer, addr: o.addr, life: o.life})
	if err == nil {
		reset(nc)
		m.noteProof(o, theirs.secret)
	}
	// An error of the network says nothing about the peer's files.
	isAnswer := err == nil || errors.As(err, new(incompatible))
	if isAnswer {
		m.emit(Event{Kind: Rechecked, Peer: o.peer, Gen: o.gen, Settings: theirs.settings, Err: err})
	}
	return err == nil
}

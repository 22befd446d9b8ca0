package node

// In sync mode an answer that tells of a change leaves when the standbys have that
// change. The answers of a connection stay in one buffer and in order: later ones leave
// after it.

// uncommitted says that out.buf[start:] waits for the change at a position of the log.
// The positions in a connection's list rise.
type uncommitted struct {
	start int
	pos   uint64
}

// awaitCommit has the line that is about to be appended wait for a change. Called with
// o.mu held.
func (o *outbound) awaitCommit(pos uint64) {
	last := len(o.uncommitted) - 1
	if pos > o.c.n.committed.Load() && (last < 0 || o.uncommitted[last].pos < pos) {
		o.uncommitted = append(o.uncommitted, uncommitted{len(o.buf), pos})
	}
}

// committed returns how much of buf may be written. If that is not all, Committed flushes
// the connection later. Called with o.mu held.
func (o *outbound) committed() int {
	n := o.c.n
	for {
		at, committed := 0, n.committed.Load()
		for at < len(o.uncommitted) && o.uncommitted[at].pos <= committed {
			at++
		}
		o.uncommitted = o.uncommitted[:copy(o.uncommitted, o.uncommitted[at:])]
		switch {
		case len(o.uncommitted) == 0:
			return len(o.buf)
		case o.awaiting:
			return o.uncommitted[0].start
		}
		o.awaiting = true
		n.awaitingMu.Lock()
		n.awaiting = append(n.awaiting, o.c)
		n.awaitingMu.Unlock()
		// Look again: Committed may have been called before the connection was listed.
	}
}

// putBack returns the part of the answers before end, and puts the rest back into the
// buffer. Called with o.mu held.
func (o *outbound) putBack(buf []byte, grants []pendingGrant, end int) ([]byte, []pendingGrant) {
	o.buf = append(o.buf, buf[end:]...)
	for i := range o.uncommitted {
		o.uncommitted[i].start -= end
	}
	first := 0
	for first < len(grants) && grants[first].end <= end {
		first++
	}
	for _, g := range grants[first:] {
		g.start, g.end = g.start-end, g.end-end
		o.grants = append(o.grants, g)
	}
	return buf[:end], grants[:first]
}

// takeAwaiting returns the connections with answers that wait for the standbys.
func (n *Node) takeAwaiting() []*conn {
	n.awaitingMu.Lock()
	conns := n.awaiting
	n.awaiting = nil
	n.awaitingMu.Unlock()
	for _, c := range conns {
		c.out.mu.Lock()
		c.out.awaiting = false
		c.out.mu.Unlock()
	}
	return conns
}

// Committed sends the answers to changes up to the position.
func (t Table) Committed(pos uint64) {
	t.n.committed.Store(pos)
	t.n.progressed.fire()
	t.n.recordCommitted() // first, so that a client finds in the history what it was told
	answered := toFlush{conns: t.n.takeAwaiting()}
	answered.flush()
}

// Abandon resets the connections whose answers still wait for the standbys: this node no
// longer knows whether the changes will last.
func (t Table) Abandon() {
	committed := t.n.committed.Load()
	for _, c := range t.n.takeAwaiting() {
		o := &c.out
		o.mu.Lock()
		last := len(o.uncommitted) - 1
		waits := last >= 0 && o.uncommitted[last].pos > committed
		if waits {
			o.closed = true
			o.buf, o.grants, o.uncommitted = nil, nil, nil
		}
		o.mu.Unlock()
		if waits {
			c.cutOff("this node is no longer active, and the standbys did not confirm the answers")
		}
	}
}

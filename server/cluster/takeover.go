package cluster

// alone reports whether this node reaches no peer.
func (m *Member) alone() bool { return m.reachable() == bit(m.cfg.Self) }

// noteActive notes that some node was active at a time.
func (e *election) noteActive(at Time) { e.lastActive = max(e.lastActive, at) }

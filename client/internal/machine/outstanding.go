package machine

// A closed client keeps its lifelines while a lock is outstanding, so that the end of the process still frees that
// lock (SPEC.md 13.31). It has no held locks, so it counts those that it no longer holds and whose grants may still
// stand: until the release is answered, the lock is detached, or the count ends.

func (m *Machine) tellLifelines(e Effect) {
	if m.settings.HasLifelines {
		m.emit(e)
	}
}

func (g *Grant) addOutstanding() {
	m := g.m
	if !m.settings.HasLifelines || g.isOutstanding || m.now >= g.expires {
		return
	}
	g.isOutstanding = true
	m.outstanding++
	g.schedule()
}

func (g *Grant) removeOutstanding() {
	if !g.isOutstanding {
		return
	}
	g.isOutstanding = false
	g.m.outstanding--
	g.schedule()
	g.m.endUnneededLifelines()
}

func (m *Machine) endUnneededLifelines() {
	if m.isClosed() && m.outstanding == 0 {
		m.tellLifelines(EndLifelines{})
	}
}

// untie lets a grant outlive the process. Otherwise the exit would free a key that the next holder of the token
// counts on (SPEC.md 13.29).
func (g *Grant) untie() {
	if g.state != grantReleased && g.m.settings.HasLifelines {
		g.removeOutstanding()
		g.m.emit(Untie{Key: g.key, Token: g.token})
	}
}

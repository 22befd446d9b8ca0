package machine

// events says what the hook has heard of a lock. It hears of one hold, and of one loss at most.
type events struct {
	isObserved bool
	hasLoss    bool
	hasHold    bool
}

// Observe asks for the effects [Loss] and [Hold] of a lock that the program has got.
func (m *Machine) Observe(g *Grant) {
	m.Watch(g)
	g.events.isObserved = true
	if g.state != grantHeld {
		g.reportEnd()
	}
}

// reportEnd tells that the program has the lock no longer.
func (g *Grant) reportEnd() {
	if !g.events.isObserved || g.events.hasHold {
		return
	}
	if g.state == grantLost && g.cause != ErrClosed {
		g.reportLoss(g.cause, nil)
	}
	g.events.hasHold = true
	g.m.emit(Hold{Grant: g, Duration: g.m.now - g.grantedAt})
}

func (g *Grant) reportLoss(err error, waiter any) {
	if g.events.isObserved && !g.events.hasLoss {
		g.events.hasLoss = true
		g.m.emit(Loss{Grant: g, Err: err, Waiter: waiter})
	}
}

package machine

// backlog has the keeps, releases and cancels that have found the connections full (SPEC.md 13.16). A server answers
// such requests at once, so each answer makes a place for the next one, and no further connection is needed.
type backlog struct {
	keeps      list[keep]
	deliveries list[delivery]
	timer      timer
}

// isFull reports whether the connection can take no request but a ping.
func (n *Conn) isFull() bool { return n.Pending() >= MaxPending }

// wakeBacklog is called when a connection is lost or falls silent, because the backlog may have waited for that one.
func (m *Machine) wakeBacklog() { m.soon(&m.backlog.timer, &m.backlog) }

// onTimer lets the requests go on, oldest first, until one has to wait again. Keeps go first, because a late keep
// loses a lock, and a late release only delays the next holder.
func (b *backlog) onTimer() {
	isDrained := b.keeps.drain((*keep).onTimer)
	if isDrained {
		b.deliveries.drain((*delivery).leaveBacklog)
	}
}

func (k *keep) joinBacklog() { k.m.backlog.keeps.join(&k.backlogLink, k) }

// joinBacklog leaves the timer only the end of the 5 s.
func (d *delivery) joinBacklog() {
	d.m.backlog.deliveries.join(&d.backlogLink, d)
	if !d.isOwed {
		d.resendAfter(DeliverFor)
	}
}

func (d *delivery) leaveBacklog() {
	switch {
	case !d.isOwed:
		d.onTimer()
	case d.isUndelivered():
		d.send()
	}
}

package judge

// checkLooks demands that each answer about a holder was true at some instant between its request
// and its arrival (SPEC.md 4.7).
func (c *checker) checkLooks() {
	for _, l := range c.looks {
		c.checkShownGrant(l)
		c.checkMissedGrants(l)
	}
}

// checkShownGrant checks the grant that a look shows. A token that no caller knows is no finding:
// its answer may have been lost.
func (c *checker) checkShownGrant(l Look) {
	g := c.byToken[l.Token]
	switch {
	case g == nil:
	case g.Key != l.Key || g.Value != l.Value:
		c.find(about(WrongValue, g, l.Done, "%v with the value %q, but that is %v with %q", l, l.Value, g, g.Value), 0)
	case !g.Released.IsZero() && g.Released.Before(l.Sent):
		f := about(WrongLook, g, l.Done, "%v, but %v was released by %s", l, g, Clock(g.Released))
		c.findUnless(f, c.causeOfLoss(g.releasing(), l.span()))
	}
}

// checkMissedGrants compares a look with the grants that were answered before it was sent.
func (c *checker) checkMissedGrants(l Look) {
	for _, g := range c.byKey[l.Key] {
		if !g.Got.Before(l.Sent) {
			return
		}
		// Of several holders a look shows the one with the lowest token.
		showsNoneOrLater := l.Token == 0 || g.Token != 0 && l.Token > g.Token
		showsEarlier := l.Token != 0 && l.Token < g.Token && g.Permits == 0
		heldThroughout := g.until().After(l.Done)
		if showsEarlier || showsNoneOrLater && heldThroughout {
			c.findUnless(about(WrongLook, g, l.Done, "%v, in spite of %v", l, g), c.causeOfLoss(g.granting(), l.span()))
			return
		}
	}
}

func (l Look) span() Span { return Span{l.Sent, l.Done} }

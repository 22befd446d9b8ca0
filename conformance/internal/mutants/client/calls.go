package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/internal/mutants/internal/durable"
	"github.com/stile-lock/stile/protocol"
)

// lock is a grant.
type lock struct {
	c          *Client
	key, token string
	lease      time.Duration
	expires    time.Time
	origin     *conn
	lost       bool
	released   bool
	tell       func() // called once when it is lost
	timer      *time.Timer
	armedFor   time.Time     // when the timer fires
	others     []*lock       // of the same call
	ceiling    time.Duration // the shortest lease that an unanswered keep asked for; 0 without one
	detached   bool
	seemsHeld  bool          // for a fault
	claim      *lock         // of a resumed lock
	keeping    durable.Mutex // a lock has one keep at a time

	losses, redirects int             // the client's at the grant
	grantedAt         time.Time       // when the grant was read
	fastEnded         <-chan struct{} // closed when its fast release has ended; nil without one
}

func fail(kind, outcome, text string) *failure {
	return &failure{kind: kind, outcome: outcome, text: text}
}

func text(d time.Duration) string { return string(protocol.AppendSeconds(nil, d)) }

// acquire is one logical acquire: its requests, one after the other.
type acquire struct {
	c           *Client
	key         string
	wait, lease time.Duration
	share       *int // nil for a lock
	value       string
	start       time.Time
	unserved    time.Time // when the call began, or last lost its place in the queue
	deadline    time.Time // zero: no limit
	nonce       string
	tried       map[*conn]bool // since the last pause
	tries       map[*slot]int  // each slot's number of dials at the end of the last pause
	target      *slot
	began       time.Time // when the last pause ended
	again       time.Time // when the next round begins; zero: not scheduled
	rounds      int
	unsure      bool       // a request was written and its answer lost
	asked       []*request // unanswered; all but the last on silent connections
	repeated    bool       // the nonce was sent again although a request had no answer
	anews       int
	caller      context.Context
	sent        bool     // a request has been sent
	behind      bool     // the request is behind another one for its key
	dialled     bool     // since the last pause
	dialling    bool     // it waits for a dial
	unconfirmed string   // the token whose first keep was lost
	released    []string // the tokens of late grants
}

func (c *Client) acquire(ctx context.Context, key string, wait, lease time.Duration, share *int, value string) (*lock, *failure) {
	strict := c.f.KeysTooStrict && strings.ContainsFunc(key, func(r rune) bool { return r > 0x7e })
	if !c.f.KeysUnchecked && !protocol.ValidKey([]byte(key)) || strict {
		return nil, fail("bad_argument", "no", "bad key")
	}
	if !c.f.DurationsUnchecked && (lease < 0 || lease > protocol.MaxSeconds || wait > protocol.MaxSeconds) {
		return nil, fail("bad_argument", "no", "bad duration")
	}
	switch {
	case share == nil:
	case *share > protocol.MaxShare && !c.f.ShareUnchecked:
		return nil, fail("bad_argument", "no", "bad share")
	case *share == 1 && !c.f.ShareOfOne, *share == 0 && c.f.ReaderIsALock:
		share = nil
	}
	if len(value) > protocol.MaxValue && !c.f.ValueUnchecked {
		return nil, fail("bad_argument", "no", "bad value")
	}
	if value != "" && !c.hasValue() {
		return nil, errUnsupported
	}
	now := time.Now()
	a := &acquire{c: c, key: key, value: value, wait: wait, lease: lease, share: share, start: now, unserved: now, caller: ctx}
	c.mu.Lock()
	if i := slices.IndexFunc(c.locks, func(l *lock) bool { return c.f.Reentrant && l.key == key && !l.released && !l.lost }); i >= 0 {
		defer c.mu.Unlock()
		return c.locks[i], nil
	}
	c.calls[key] = append(c.calls[key], a)
	a.round()
	c.mu.Unlock()
	defer a.placed()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var end time.Time
	switch {
	case wait < 0:
		end = a.start.Add(200 * time.Millisecond)
	case wait > 0:
		a.deadline = a.start.Add(wait)
		end = a.deadline.Add(200 * time.Millisecond)
	}
	if !end.IsZero() && !c.f.NoOwnClock {
		var stop func()
		ctx, stop = context.WithDeadline(ctx, end)
		defer stop()
	}
	for {
		if l, f := a.step(ctx); l != nil || f != nil {
			a.leaveNothing(l == nil)
			return l, f
		}
	}
}

func (a *acquire) outcome() string {
	if a.unsure && !a.c.f.AlwaysNo {
		return "maybe"
	}
	return "no"
}

// over returns the error of a call that timed out or was cancelled.
func (a *acquire) over(ctx context.Context) *failure {
	outcome := a.outcome()
	if len(a.asked) > 0 {
		outcome = "maybe"
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fail("timeout", outcome, "no answer in time")
	}
	return fail("cancelled", outcome, "")
}

// leaveNothing makes sure that unanswered requests leave no lock behind. A call
// that got its lock must not cancel its nonce.
func (a *acquire) leaveNothing(cancel bool) {
	c := a.c
	c.mu.Lock()
	defer c.mu.Unlock()
	var origin *conn
	for _, r := range a.asked {
		origin = r.c
	}
	a.releaseLateGrants()
	if cancel && a.nonce != "" && (len(a.asked) > 0 || a.unsure && !c.f.FailsAndForgets) && !c.f.NoCancel {
		go c.deliver(context.Background(), &delivery{op: "C", key: a.key, arg: a.nonce, origin: origin})
	}
}

// round starts a new round, in which every connection and address may be tried
// again.
func (a *acquire) round() {
	a.tried, a.tries, a.began, a.again = map[*conn]bool{}, map[*slot]int{}, time.Now(), time.Time{}
	a.dialled = false
	for _, s := range a.c.slots {
		a.tries[s] = s.tries
	}
}

// step advances the call. It returns nil, nil until the call has ended.
func (a *acquire) step(ctx context.Context) (*lock, *failure) {
	c := a.c
	done := ctx.Done()
	if a.behind && c.f.BehindALonger {
		done = a.caller.Done()
	}
	if ctx.Err() != nil && (!a.behind || !c.f.BehindALonger || a.caller.Err() != nil) {
		f := a.over(ctx)
		if c.f.CancelWaits && f.kind == "cancelled" {
			time.Sleep(time.Second)
		}
		return nil, f
	}
	c.mu.Lock()
	if c.closed {
		defer c.mu.Unlock()
		return nil, fail("closed", a.outcome(), "")
	}
	for i, r := range a.asked {
		select {
		case x := <-r.answer:
			last := i == len(a.asked)-1
			a.asked = append(a.asked[:i:i], a.asked[i+1:]...)
			c.mu.Unlock()
			return a.answered(ctx, r, x, last)
		default:
		}
	}
	for i, r := range a.asked {
		if !r.c.silent || c.f.NeverElsewhere || a.nonce == "" {
			// Wait for the answer on this connection.
			a.asked = append(append(a.asked[:i:i], a.asked[i+1:]...), r)
			c.mu.Unlock()
			c.wait(time.Now().Add(time.Minute), done, func() bool {
				return a.answerReady() || r.c.silent && !c.f.NeverElsewhere && a.nonce != ""
			})
			return nil, nil
		}
	}
	c.mu.Unlock()
	// Calls that lost the same connection are resent in their original order.
	c.wait(time.Now().Add(time.Second), done, a.turn)
	c.mu.Lock()
	ahead, ok := a.ahead()
	if !ok {
		c.mu.Unlock()
		c.wait(time.Now().Add(time.Second), done, func() bool { _, ok := a.ahead(); return ok })
		return nil, nil
	}
	cursor, target := c.cursor, a.target
	if n := a.choose(); n != nil {
		switch {
		case ahead == nil && target == nil && a.releasing() != nil:
			n, c.cursor = a.releasing(), cursor
		case ahead == nil:
		case a.follows(ahead, n, target != nil):
			n, c.cursor = ahead.c, cursor
		case !c.f.NoBarrier:
			c.cursor, a.target = cursor, target
			defer a.barrier(ahead, done)()
			c.mu.Unlock()
			return nil, nil
		}
		defer c.mu.Unlock()
		return nil, a.send(n)
	}
	until, f := a.unservedBy()
	c.mu.Unlock()
	if f == nil {
		began := time.Now()
		c.wait(until, done, func() bool { return a.answerReady() || a.news() })
		if time.Since(began) == 0 {
			time.Sleep(time.Millisecond) // some mutants spin here, which would stop virtual time
		}
		c.mu.Lock()
		if !a.again.IsZero() && !time.Now().Before(a.again) {
			a.rounds++
			a.round()
		}
		c.mu.Unlock()
	}
	return nil, f
}

func (a *acquire) answerReady() bool {
	for _, r := range a.asked {
		if len(r.answer) > 0 {
			return true
		}
	}
	return false
}

// news reports whether an untried connection is live, a silent one has recovered,
// or the last dial has ended.
func (a *acquire) news() bool {
	for _, r := range a.asked {
		if !r.c.silent {
			return true
		}
	}
	dialling := false
	for _, s := range a.c.slots {
		if n := s.conn; n != nil && n.live && !n.silent && !a.tried[n] && len(n.order) < crowd {
			return true
		}
		dialling = dialling || s.dialing
	}
	return a.dialling && !dialling
}

func pause(n int) time.Duration { return min(5*time.Millisecond<<min(n, 10), 250*time.Millisecond) }

// unservedBy is for a call that no live connection serves: it says until when to
// wait, or how the call fails.
func (a *acquire) unservedBy() (time.Time, *failure) {
	c, now := a.c, time.Now()
	connected, dialling, crowded := false, false, false
	for _, s := range c.slots {
		switch n := s.conn; {
		case n != nil && n.live:
			connected = true
			crowded = crowded || !a.tried[n] && len(n.order) >= crowd
		case c.f.NoDemand:
		case c.f.WaitsOutDials && s.dialing:
			dialling = true
		case s.tries == a.tries[s] && now.Sub(a.began) < time.Second:
			s.ask()
			dialling = true
		}
	}
	a.dialling = dialling
	if crowded {
		return now.Add(50 * time.Millisecond), nil
	}
	p := pause(a.rounds)
	a.dialled = a.dialled || dialling
	if connected && (dialling || a.dialled && c.f.LongPauses) {
		p = 250 * time.Millisecond
		if c.f.WaitsForDials {
			p = time.Second
		}
	}
	if c.f.NoPauses {
		p = time.Millisecond
	}
	if !a.again.IsZero() && a.again.Sub(now) <= p {
		return a.again, nil
	}
	goOn := 10 * time.Second
	if c.retry > 0 {
		goOn = c.retry
	}
	late := now.Add(p).Sub(a.unserved) > goOn && !c.f.GoesOnForEver || c.f.NeverAgain || c.f.FailsEarly
	switch {
	case !late && (connected || c.retry > 0 && !dialling):
		a.again = now.Add(p)
		return a.again, nil
	case dialling && c.f.WaitsOutDials:
		return now.Add(time.Second), nil
	case dialling:
		return a.began.Add(time.Second), nil
	case connected && !c.f.LastReasonWins:
		return now, fail("no_active", a.outcome(), a.reasons())
	}
	return now, fail("no_connection", a.outcome(), a.reasons())
}

// send sends the acquire to n.
func (a *acquire) send(n *conn) *failure {
	c := a.c
	if a.sent && c.f.ShareOnce || !n.share && c.f.LockForAShare {
		a.share = nil
	}
	if a.share != nil && !n.share {
		return fail("unsupported", a.outcome(), "the server has no shares")
	}
	left := a.wait
	if a.wait > 0 && a.sent {
		left = time.Until(a.deadline)
		if left = (left + time.Millisecond - 1).Truncate(time.Millisecond); left <= 0 && !c.f.ZeroIsNoLimit {
			return fail("timeout", a.outcome(), "")
		}
		left = max(left, 0)
		if c.f.WholeWait {
			left = a.wait
		}
	}
	if a.sent && c.f.ValueOnce {
		a.value = ""
	}
	a.sent = true
	a.tried[n] = true
	line := fmt.Sprintf("A %s %s %s", a.key, protocol.AppendWait(nil, left), text(a.lease))
	if c.f.WaitInSeconds && left > 0 {
		line = fmt.Sprintf("A %s %d %s", a.key, int(left/time.Second), text(a.lease))
	}
	a.behind = len(n.pend["A "+a.key]) > 0
	if a.behindAYounger(n) {
		go c.deliver(context.Background(), &delivery{op: "C", key: a.key, arg: a.nonce, origin: n})
		a.releaseLateGrants() // the cancel may have ended them
		a.asked = nil
		a.nonce = ""
	}
	if n.resume && !c.f.NoNonce {
		a.repeated = a.nonce != "" && (a.repeated || a.unsure || len(a.asked) > 0)
		if a.nonce == "" || c.f.FreshNonces {
			c.count++
			a.nonce = c.prefix + strconv.Itoa(c.count)
			if c.f.OneNonce {
				a.nonce = c.prefix
			}
		}
		line += " " + a.nonce
	}
	if a.share != nil {
		line += " /" + strconv.Itoa(*a.share)
	}
	if a.value != "" && c.f.ValueRaw {
		line += " =" + a.value
	} else if a.value != "" {
		line += " =" + string(protocol.AppendEscaped(nil, a.value))
	}
	if len(c.calls[a.key]) > 1 {
		c.broadcast()
	}
	r := n.send("A", a.key, line, make(chan answer, 1))
	r.call = a
	a.asked = append(a.asked, r)
	a.leavesMoving()
	return nil
}

// behindAYounger reports whether an answer for the nonce would be stuck behind a
// younger call's.
func (a *acquire) behindAYounger(n *conn) bool {
	for _, r := range n.pend["A "+a.key] {
		if a.nonce != "" && r.call.start.After(a.start) && !a.c.f.BehindAYounger {
			return true
		}
	}
	return false
}

// turn reports whether all older calls that lost their connection have been
// resent.
func (a *acquire) turn() bool {
	for _, b := range a.c.moving {
		older := b.start.Before(a.start)
		if a.c.f.YoungestFirst {
			older = a.start.Before(b.start)
		}
		if b != a && b.key == a.key && older {
			return false
		}
	}
	return true
}

// placed lets younger calls for the same key proceed.
func (a *acquire) placed() {
	a.c.mu.Lock()
	defer a.c.mu.Unlock()
	if a.c.calls[a.key] = slices.DeleteFunc(a.c.calls[a.key], func(b *acquire) bool { return b == a }); len(a.c.calls[a.key]) > 0 {
		a.c.broadcast()
	}
	a.leavesMoving()
}

func (a *acquire) leavesMoving() {
	for i, b := range a.c.moving {
		if b == a {
			a.c.moving = append(a.c.moving[:i:i], a.c.moving[i+1:]...)
			a.c.broadcast()
			return
		}
	}
}

func (a *acquire) reasons() string {
	var list []string
	for _, s := range a.c.slots {
		list = append(list, fmt.Sprintf("%s: %v", s.addr, s.err))
	}
	return strings.Join(list, "; ")
}

// choose returns the next connection to try, or nil if all were tried.
func (a *acquire) choose() *conn {
	c := a.c
	fresh := func(n *conn) bool {
		return !a.tried[n] && (len(n.order) < crowd || c.f.Crowds) && (len(a.asked) == 0 || !a.behindAYounger(n))
	}
	if s := a.target; s != nil {
		a.target = nil
		if n := s.conn; n != nil && n.live && (!n.silent || c.f.AsksTheSilent) && fresh(n) {
			return n
		}
	}
	if c.f.FailsEarly && len(a.tried) > 0 {
		return nil
	}
	free := func(n *conn) bool { return fresh(n) && (len(n.pend["A "+a.key]) == 0 || c.f.BehindALonger) }
	cursor := c.cursor
	n := c.next(&cursor, free)
	if n == nil {
		n = c.next(&cursor, fresh)
	}
	if n != nil {
		c.cursor = cursor
		if c.f.RotationSkips && c.cursor == 0 {
			c.cursor = 1 % len(c.slots)
		}
		if c.f.NoRotation {
			c.cursor = 0
		}
		return n
	}
	if full := c.next(&cursor, func(n *conn) bool { return !a.tried[n] && len(n.order) >= crowd }); full != nil {
		return a.further(full.s)
	}
	return nil
}

// answered handles the answer to r. For all but the last request, only A and T
// count.
func (a *acquire) answered(ctx context.Context, r *request, x answer, last bool) (*lock, *failure) {
	c := a.c
	op, code := x.field(0), x.field(3)
	if op == "" {
		if !a.unsure {
			c.mu.Lock()
			for _, s := range c.slots {
				a.tries[s] = s.tries // an address that refused before the loss may be up by now
			}
			c.mu.Unlock()
		}
		a.unsure = true
		if c.f.GivesUpOnLoss {
			return nil, fail("no_connection", "maybe", "connection lost")
		}
	}
	if !last && op != "A" && op != "T" {
		return nil, nil
	}
	if op == "" || op == "M" || code == "no-active" || code == "stopping" {
		a.unanswered(r, op == "")
	}
	switch {
	case op == "A":
		return a.granted(ctx, r, x)
	case op != "" && op != "T" && c.f.AnyAnswerGrants:
		return &lock{c: c, key: a.key, token: x.field(2), expires: r.sent.Add(a.lease), origin: r.c}, nil
	case op == "T" && !c.f.TimeoutMovesOn:
		a.unsure = a.unsure && !c.f.TimeoutSettles
		return nil, fail("timeout", a.outcome(), "")
	case op == "M":
		return nil, a.moved(r, x.field(3))
	case op == "" || op == "T" || code == "no-active" || code == "stopping" || c.f.RetriesAnything && code != "spent":
		return nil, nil
	case code == "superseded" && a.repeated && !c.f.SupersededIsFinal:
		a.unsure = true
		a.unanswered(r, true)
		return nil, nil
	case code == "spent" && a.anews < 5 && !c.f.SpentIsFinal:
		a.anews++
		c.mu.Lock()
		a.nonce = ""
		delete(a.tried, r.c)
		c.mu.Unlock()
		return nil, nil
	}
	outcome := "maybe"
	for _, known := range protocol.Codes() {
		if known.String() == code && known.NoEffect() {
			outcome = a.outcome()
		}
	}
	if c.f.AlwaysNo {
		outcome = "no"
	}
	return nil, &failure{"refused", code, outcome, ""}
}

// unanswered restarts the retry time if r had been queued.
func (a *acquire) unanswered(r *request, lost bool) {
	f := a.c.f
	if time.Since(r.sent) <= 3*time.Second && (lost || !f.EachRefusalLoses) || f.RetryFromTheCall || !lost && f.RefusalIsNoLoss {
		return
	}
	a.unserved, a.rounds = time.Now(), 0
}

func (a *acquire) moved(r *request, addr string) *failure {
	c := a.c
	if c.f.RedirectIgnored {
		return nil
	}
	if c.f.RedirectFails {
		return fail("no_active", a.outcome(), "redirected to "+addr)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.target = c.follow(r.c, addr); a.target != nil {
		a.target.ask()
	}
	return nil
}

// follow is the slot that a redirect leads to, nil if it is refused.
func (c *Client) follow(n *conn, addr string) *slot {
	c.redirects++
	n.s.spare = true
	n.s.ceases()
	if c.f.SparesClosed {
		defer n.fail(errors.New("it serves no more"))
	}
	host, port, _ := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); !c.f.FollowsAnywhere && (port == "0" || ip != nil && ip.IsUnspecified() || addr == n.s.addr) {
		return nil
	}
	var found *slot
	for _, s := range c.slots {
		if s.addr == addr {
			s.spare = s.spare && c.f.SparesForEver
			if found == nil || found.conn == nil {
				found = s
			}
		}
	}
	if found == nil && c.only || c.f.ListedOnly && found == nil {
		return nil
	}
	if found == nil || c.f.SecondConnection && found.conn != nil && len(c.slots) < 4 {
		return c.addSlot(addr, false)
	}
	found.ceased = time.Time{}
	return found
}

func (a *acquire) granted(ctx context.Context, r *request, x answer) (*lock, *failure) {
	c := a.c
	lease := duration(x.field(3))
	if c.f.CountsAsAsked && a.lease > 0 {
		lease = a.lease
	}
	if c.f.AssumesTheDefault && a.lease == 0 {
		lease = 30 * time.Second
	}
	if c.f.RoundsLeaseUp {
		lease = (lease + time.Second - 1).Truncate(time.Second)
	}
	from := r.sent
	if a.wait >= 0 && !c.f.CountsFromAcquire {
		from = later(from, x.base)
	}
	if c.f.CountsFromRead {
		from = x.at
	}
	l := &lock{c: c, key: a.key, token: x.field(2), lease: lease, expires: from.Add(counted(lease, c.f.NoMargin)), origin: r.c, grantedAt: time.Now()}
	if l.token == a.unconfirmed {
		l.leftUnanswered(a.lease)
	}
	if c.f.TokensAsFloats {
		f, _ := strconv.ParseFloat(l.token, 64)
		l.token = strconv.FormatFloat(f, 'f', 0, 64)
	}
	back := func() (*lock, *failure) {
		go c.deliver(context.Background(), &delivery{op: "R", key: a.key, arg: l.token, origin: r.c})
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.f.AsksWithTheOld {
			a.nonce = ""
		}
		delete(a.tried, r.c)
		if a.anews++; a.anews > 10 {
			return nil, fail("other", "no", "no grant arrives in time")
		}
		return nil, nil
	}
	c.mu.Lock()
	released := slices.Contains(a.released, l.token)
	c.mu.Unlock()
	if released && !c.f.HandsOutTheReleased {
		return back()
	}
	left := time.Until(l.expires)
	isTrusted := c.f.HandsOutTheEnded
	if 2*left < lease && r.c.keep && !c.f.NoKeepFirst {
		y := a.confirm(ctx, l)
		switch {
		case ctx.Err() != nil:
			_, _ = back()
			return nil, a.over(ctx)
		case y.fields == nil && a.nonce != "":
			a.asksAgain(l.token)
			return nil, nil
		case y.field(0) != "K":
			return back()
		}
		l.lease = duration(y.field(3))
		if c.f.FirstKeepAsAsked {
			l.lease = a.lease
		}
		l.expires = y.from.sent.Add(counted(l.capped(l.lease), c.f.NoMargin))
		left = time.Until(l.expires)
		isTrusted = isTrusted || c.f.TrustsTheFirstKeep
	}
	if left <= 0 && !isTrusted {
		return back()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	l.arm()
	l.losses, l.redirects = c.losses, c.redirects
	c.locks = append(c.locks, l)
	return l, nil
}

// arm sets the timer that declares the lock lost.
func (l *lock) arm() {
	isLowered := l.expires.Before(l.armedFor)
	if isLowered && l.c.f.WakesAnotherTimer {
		oldest := slices.IndexFunc(l.c.locks, func(other *lock) bool { return !other.lost && !other.released })
		if oldest >= 0 && l.c.locks[oldest] != l {
			return
		}
	}
	l.armedFor = l.expires
	if l.timer != nil {
		l.timer.Stop()
	}
	if l.c.f.OneTimer {
		l.c.stopTimers()
	}
	l.timer = time.AfterFunc(time.Until(l.expires), func() {
		l.c.mu.Lock()
		defer l.c.mu.Unlock()
		l.lose()
	})
}

// stopTimers leaves the loss of each lock unreported.
func (c *Client) stopTimers() {
	for _, l := range c.locks {
		l.timer.Stop()
	}
}

func (l *lock) lose() {
	if l.lost || l.released || l.detached || l.c.f.NeverLost {
		return
	}
	l.lost = true
	if l.tell != nil {
		go l.tell()
	}
}

func duration(seconds string) time.Duration {
	f, _ := strconv.ParseFloat(seconds, 64)
	return time.Duration(f * float64(time.Second))
}

// delivery is a release or a cancel.
type delivery struct {
	op, key, arg string
	origin       *conn
	l            *lock
}

var errPassedOn = fail("not_held", "no", "another client may have resumed the lock")

func (l *lock) release(ctx context.Context) *failure {
	l.c.mu.Lock()
	passedOn := l.passedOn()
	l.c.mu.Unlock()
	switch {
	case passedOn:
		return errPassedOn
	case l.claim != nil:
		return l.releaseResumed(ctx)
	}
	return l.releaseGrant(ctx)
}

func (l *lock) releaseGrant(ctx context.Context) *failure {
	c := l.c
	c.mu.Lock()
	l.released = !l.lost
	l.seemsHeld = c.f.HeldUntilAnswered
	if l.timer != nil {
		l.timer.Stop()
	}
	if c.f.ReleaseStopsTimers {
		c.stopTimers()
	}
	c.mu.Unlock()
	over := make(chan *failure, 1)
	sending := context.Background()
	if c.f.CancelStopsRelease {
		sending = ctx
	}
	go func() {
		d := &delivery{op: "R", key: l.key, arg: l.token, origin: l.origin, l: l}
		f := c.deliver(sending, d)
		c.mu.Lock()
		l.seemsHeld = c.f.HeldAgain && f != nil
		c.mu.Unlock()
		over <- f
		for f != nil && f.kind == "undelivered" && !c.f.NothingOwed && time.Now().Before(l.expires) && sending.Err() == nil {
			if c.wait(time.Now().Add(3*time.Second), nil, func() bool { return c.closed }) {
				return
			}
			f = c.deliver(sending, d)
		}
	}()
	select {
	case f := <-over:
		return f
	case <-ctx.Done():
		return fail("cancelled", "maybe", "")
	}
}

// deliver writes copies until one is answered, for 5 s.
func (c *Client) deliver(ctx context.Context, d *delivery) *failure {
	start := time.Now()
	next := start
	answers := make(chan answer, 100)
	owing, copies, refused, hurried := 0, 0, 0, 0
	soon := func() { // after a refusal
		if c.f.ReleasePace != 0 {
			return
		}
		next = time.Now().Add(min(pause(hurried), 200*time.Millisecond))
		hurried++
	}
	var last *conn
	avoid := map[*conn]bool{}
	var target *slot
	end := start.Add(5 * time.Second)
	if c.f.ReleasesForEver {
		end = start.Add(time.Minute) // the time limit of a scenario
	}
	once := c.f.ReleaseOnce || c.f.CancelOnce && d.op == "C"
	for {
		now := time.Now()
		if !now.Before(end) || ctx.Err() != nil {
			return fail("undelivered", "maybe", "not confirmed in 5 s")
		}
		c.mu.Lock()
		silent := last != nil && last.silent
		passedOn := d.l != nil && d.l.passedOn()
		c.mu.Unlock()
		if passedOn {
			return fail("undelivered", "maybe", "the claim has ended")
		}
		if (owing == 0 || silent || c.f.ReleasesPileUp) && !now.Before(next) && (copies == 0 || !once) {
			c.mu.Lock()
			n := c.forDelivery(d, avoid, target)
			if n == nil && c.f.ReleaseOnce && d.op == "R" {
				c.mu.Unlock()
				return fail("undelivered", "no", "no connection at the only attempt")
			}
			if n == nil {
				c.askForDelivery(d, target)
				c.mu.Unlock()
				c.wait(now.Add(200*time.Millisecond), ctx.Done(), func() bool { return c.forDelivery(d, avoid, target) != nil })
				if c.f.NoDemand {
					time.Sleep(20 * time.Millisecond)
				}
				continue
			}
			r := n.send(d.op, d.key, d.op+" "+d.key+" "+d.arg, answers)
			r.token, r.nonce = d.arg, d.arg
			c.mu.Unlock()
			copies++
			owing++
			next = now.Add(200 * time.Millisecond)
			if c.f.ReleasePace != 0 {
				next = now.Add(c.f.ReleasePace)
			}
			target, last = nil, n
		}
		until := end
		if next.Before(until) && (copies == 0 || !once) || c.f.ReleasesPileUp {
			until = later(next, now.Add(time.Millisecond))
			if owing > 0 && !c.f.ReleasesPileUp {
				until = later(next, now.Add(50*time.Millisecond)) // it may fall silent
			}
		}
		t := time.NewTimer(time.Until(until))
		select {
		case <-t.C:
			continue
		case x := <-answers:
			t.Stop()
			owing--
			switch x.field(0) {
			case "":
				c.mu.Lock()
				if c.next(new(int), func(n *conn) bool { return n.s.addr != x.from.c.s.addr }) != nil {
					soon()
				}
				c.mu.Unlock()
			case d.op:
				return nil
			case "M":
				refused++
				c.refusedBy(avoid, x.from.c)
				c.mu.Lock()
				if !c.f.ReleaseNotMoved {
					target = c.follow(x.from.c, x.field(3))
				}
				if target != nil {
					target.ask()
				}
				c.mu.Unlock()
				if soon(); hurried == 1 {
					next = time.Now()
				}
			case "E":
				switch code := x.field(3); {
				case code == "not-held" && d.op == "R":
					if !c.f.RefusedCopiesCount {
						copies -= refused
					}
					good := d.l != nil && copies > 1 && time.Now().Before(d.l.expires)
					if good && !c.f.CopyNotHeld || c.f.NotHeldIsFine {
						return nil
					}
					if copies > 1 {
						return fail("not_held", "maybe", "")
					}
					return fail("not_held", "no", "")
				case code == "no-active", code == "stopping":
					refused++
					c.refusedBy(avoid, x.from.c)
					soon()
				case c.f.ReleaseRetriesAnything:
				default:
					return &failure{"refused", code, "maybe", ""}
				}
			}
		case <-ctx.Done():
			t.Stop()
		}
	}
}

// refusedBy adds n to the connections to avoid. If that leaves none, the next round begins.
func (c *Client) refusedBy(avoid map[*conn]bool, n *conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.f.AvoidsTheLast {
		clear(avoid)
	}
	if avoid[n] = true; c.next(new(int), func(n *conn) bool { return !avoid[n] }) != nil {
		return
	}
	clear(avoid)
	for _, s := range c.slots {
		if !c.f.NoDialInTurn && !c.f.NoDemand {
			s.ask()
		}
	}
}

// forDelivery is the connection for the next copy.
func (c *Client) forDelivery(d *delivery, avoid map[*conn]bool, target *slot) *conn {
	if target != nil {
		if target.conn != nil && target.conn.live {
			return target.conn
		}
		if target.dialing {
			return nil
		}
	}
	fine := func(n *conn) bool { return !avoid[n] && (d.op == "R" || n.resume) }
	if o := d.origin; o != nil && o.live && fine(o) && !c.f.RotatesR && !c.f.ReleaseMovesCursor {
		return o
	}
	if c.f.ReleaseMovesCursor {
		return c.next(&c.cursor, fine)
	}
	if n := c.next(&c.cursorR, fine); n != nil {
		return n
	}
	return c.next(&c.cursorR, func(n *conn) bool { return d.op == "R" || n.resume })
}

func (c *Client) askForDelivery(d *delivery, target *slot) {
	if target != nil {
		target.ask()
		return
	}
	if c.f.NoDemand {
		return
	}
	for range c.slots {
		s := c.slots[c.rounds%len(c.slots)]
		c.rounds++
		if s.conn == nil && !s.dialing {
			s.ask()
			return
		}
	}
}

// keep sends K until it is answered or the lease is over.
func (l *lock) keep(ctx context.Context, lease time.Duration) *failure {
	c := l.c
	unsure := "no"
	avoid := map[*conn]bool{}
	if !c.f.KeepsOverlap {
		l.keeping.Lock()
		defer l.keeping.Unlock()
	}
	for {
		c.mu.Lock()
		if l.lost || l.released || l.detached || c.closed {
			c.mu.Unlock()
			return fail("not_held", unsure, "")
		}
		n := l.origin
		if c.f.KeepMovesCursor {
			n = c.next(&c.cursor, func(n *conn) bool { return n.keep })
		} else if !n.live || n.silent || c.f.RotatesR || avoid[n] {
			n = c.next(&c.cursorR, func(n *conn) bool { return n.keep && !avoid[n] })
		}
		if n == nil || !n.live || !n.keep && !c.f.KeepAlways {
			live := c.next(&c.cursorR, func(*conn) bool { return true }) != nil
			c.mu.Unlock()
			if live {
				return fail("unsupported", unsure, "")
			}
			time.Sleep(50 * time.Millisecond)
			continue
		}
		l.lower(lease)
		end := l.expires
		r := n.send("K", l.key, fmt.Sprintf("K %s %s %s", l.key, l.token, text(lease)), make(chan answer, 1))
		r.token = l.token
		if c.f.ReleasesUnanswered {
			time.AfterFunc(3*time.Second, func() { l.releaseIfUnanswered(r) })
		}
		c.mu.Unlock()
		movesOn := c.wait(end, ctx.Done(), func() bool {
			return len(r.answer) > 0 || n.silent && c.next(new(int), func(n *conn) bool { return n.keep }) != nil
		})
		select {
		case x := <-r.answer:
			switch {
			case x.field(0) == "":
				unsure = "maybe"
				c.mu.Lock()
				l.leftUnanswered(lease)
				c.mu.Unlock()
				if c.f.KeepOnce {
					return fail("other", "maybe", "connection lost")
				}
				time.Sleep(50 * time.Millisecond)
				continue
			case x.field(3) == "no-active":
				c.refusedBy(avoid, n)
				time.Sleep(50 * time.Millisecond)
				continue
			case x.field(0) == "M" && c.f.RedirectRenews:
				c.mu.Lock()
				l.expires = r.sent.Add(counted(l.lease, false))
				l.arm()
				c.mu.Unlock()
				return nil
			case x.field(0) == "K":
				c.mu.Lock()
				if l.lease = duration(x.field(3)); c.f.KeepsAsAsked {
					l.lease = lease
				}
				count := counted(l.capped(l.lease), c.f.NoKeepMargin)
				if !c.f.KeepGainsNothing || r.sent.Add(count).Before(l.expires) {
					l.expires = r.sent.Add(count)
				}
				if c.f.KeepFromRead {
					l.expires = x.at.Add(count)
				}
				l.arm()
				c.mu.Unlock()
				return nil
			case x.field(3) == "not-held":
				c.mu.Lock()
				if !c.f.KeepNotHeldIgnored {
					l.lose()
				}
				if c.f.ReleasesTheLost {
					c.giveBack(l.key, l.token, n)
				}
				c.mu.Unlock()
				return fail("not_held", "no", "")
			}
			return &failure{"refused", x.field(3), "maybe", ""}
		default:
		}
		c.mu.Lock()
		l.abandon(r, lease)
		c.mu.Unlock()
		if movesOn {
			unsure = "maybe"
			continue
		}
		if ctx.Err() != nil && c.f.CancelledKeepHangs {
			c.wait(time.Now().Add(time.Hour), nil, func() bool { return c.closed })
		}
		if ctx.Err() != nil {
			return fail("cancelled", "maybe", "")
		}
		time.Sleep(10 * time.Millisecond) // the timer of the lock goes first
		c.mu.Lock()
		l.lose()
		c.mu.Unlock()
		return fail("not_held", "maybe", "lease lost")
	}
}

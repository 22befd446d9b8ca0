package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// The pauses before a lifeline is dialled again (SPEC.md 13.29).
const (
	lifelinePause = 250 * time.Millisecond // doubles up to beatEvery
	refusedPause  = time.Minute
)

var (
	errLifelineRefused = errors.New("the lifeline is refused")
	errIndirect        = errors.New("a proxy or NAT is in between")
)

// lifeline keeps one idle connection to an address, whose orderly close tells the server that
// this process has ended (SPEC.md 4.10). So nothing here may call Close or CloseWrite: reset is the only
// end. The goroutine of run keeps the socket from the garbage collector, which would close it in order.
type lifeline struct {
	set      *lifelines
	endpoint *endpoint
	ctx      context.Context // ends when the lifeline is given up
	cancel   context.CancelFunc
	verify   chan struct{} // asks to dial or to ping now
	owes     chan struct{} // tells of a new untie

	nc net.Conn // nil while down; guarded by Client.mu
}

// reset ends the connection. The caller holds Client.mu, so that setLinger can't come in between.
func (l *lifeline) reset() {
	if l.nc != nil {
		reset(l.nc)
		l.nc = nil
	}
}

// setLinger has the end of the process reset the connection while an untie is owed, and close it
// in order otherwise. The caller holds Client.mu.
func (l *lifeline) setLinger() {
	if l.nc == nil {
		return
	}
	linger := -1
	if len(l.set.owed) > 0 {
		linger = 0
	}
	err := carrier(l.nc).(interface{ SetLinger(sec int) error }).SetLinger(linger)
	if err != nil {
		l.reset() // the socket is broken already
	}
}

func (l *lifeline) run() {
	c, addr := l.set.c, l.endpoint.addr.text
	for pause := lifelinePause; ; pause = min(2*pause, beatEvery) {
		accepted, err := l.try()
		if l.ctx.Err() != nil {
			return
		}
		c.cfg.log.Debug("stile: no lifeline", "addr", addr, "reason", err)
		switch {
		case accepted:
			pause = lifelinePause
		case errors.Is(err, errLifelineRefused):
			pause = refusedPause
			c.mu.Lock()
			l.set.warnOnce(fmt.Errorf("%s: %w", addr, err))
			c.mu.Unlock()
		}
		if errors.Is(err, errIndirect) {
			l.giveUpAddress()
			return
		}
		select {
		case <-time.After(pause):
		case <-l.verify:
		case <-l.ctx.Done():
			return
		}
	}
}

// giveUpAddress ends the tries for good: behind a proxy that keeps the IP address, enough tries would
// find a port that matches.
func (l *lifeline) giveUpAddress() {
	l.set.c.mu.Lock()
	defer l.set.c.mu.Unlock()
	l.set.indirect[l.endpoint.addr.text] = true
}

// try connects to each IP address until one decides, and returns when that connection has ended.
func (l *lifeline) try() (accepted bool, err error) {
	creds := l.set.c.asking.get(l.set.ctx, l.set.c)
	if creds.err != nil {
		return false, creds.err
	}
	targets, err := l.endpoint.lookUp(l.ctx)
	for i, target := range targets {
		limit := l.set.c.cfg.connectTimeout
		if i == len(targets)-1 {
			limit = max(limit, beatEvery)
		}
		accepted, err = l.attempt(target, creds, limit)
		if accepted || errors.Is(err, errLifelineRefused) {
			break
		}
	}
	return accepted, err
}

// attempt opens a probe and then the lifeline, because one port can match by chance. No nonce has the
// probe's tie, so the probe's end frees nothing, whatever a proxy makes of it.
func (l *lifeline) attempt(target string, creds *credentials, limit time.Duration) (accepted bool, err error) {
	c := l.set.c
	defer l.disconnect()
	_, err = l.connect(target, creds, newNonces(true).prefix, limit)
	if err != nil {
		return false, err
	}
	l.disconnect()
	n, err := l.connect(target, creds, c.nonces.prefix, limit)
	if err != nil {
		return false, err
	}
	c.cfg.log.Debug("stile: lifeline accepted", "addr", l.endpoint.addr.text)
	return true, n.maintain()
}

// connect returns a connection whose X was accepted. The caller calls disconnect, also after an error.
func (l *lifeline) connect(target string, creds *credentials, tie []byte, limit time.Duration) (*lifelineConn, error) {
	c, deadline := l.set.c, time.Now().Add(limit)
	ctx, cancel := context.WithDeadline(l.ctx, deadline)
	// A dial that is cancelled may close in order. That proves nothing, because no X was sent.
	nc, err := l.endpoint.dial(ctx, c.cfg.dialLifeline, target, creds.tls)
	cancel()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	l.nc = nc
	l.setLinger()
	c.mu.Unlock()
	if l.ctx.Err() != nil {
		return nil, l.ctx.Err()
	}
	secret := ""
	if l.endpoint.listed || creds.tls != nil {
		secret = creds.secret
	}
	n := &lifelineConn{line: l, nc: nc}
	return n, n.greet(secret, tie, deadline)
}

// disconnect is reset for a caller that does not hold Client.mu.
func (l *lifeline) disconnect() {
	l.set.c.mu.Lock()
	defer l.set.c.mu.Unlock()
	l.reset()
}

// lifelineConn speaks the protocol on one connection of a lifeline.
type lifelineConn struct {
	line   *lifeline
	nc     net.Conn
	lines  protocol.Lines
	unties []grantID // unanswered, oldest first; guarded by Client.mu
}

func (n *lifelineConn) write(out []byte) error {
	if len(out) == 0 {
		return nil
	}
	err := n.nc.SetWriteDeadline(time.Now().Add(resetAfter))
	if err == nil {
		_, err = n.nc.Write(out)
	}
	return err
}

func (n *lifelineConn) next(a *protocol.Answer) error {
	for {
		line, ok, err := n.lines.Next()
		if err != nil {
			return err
		}
		if ok {
			return protocol.ParseAnswer(line, a)
		}
		m, err := n.nc.Read(n.lines.Free())
		n.lines.Fed(m)
		if m == 0 && err != nil {
			return err
		}
	}
}

// greet returns nil if the server has accepted the connection as a lifeline.
func (n *lifelineConn) greet(secret string, tie []byte, deadline time.Time) error {
	c := n.line.set.c
	own := n.nc.LocalAddr()
	if tcp, ok := own.(*net.TCPAddr); ok {
		own = &net.TCPAddr{IP: tcp.IP, Port: tcp.Port} // without a zone
	}
	out := protocol.AppendHello(nil, []byte(c.cfg.name), []byte(secret))
	out = protocol.AppendExit(out, []byte(own.String()), tie, c.cfg.exitDelay)
	err := errors.Join(n.nc.SetReadDeadline(deadline), n.write(out))
	for err == nil {
		var a protocol.Answer
		err = n.next(&a)
		switch {
		case err != nil, a.Op == opH:
		case a.Op == protocol.OpExit && string(a.Text) == protocol.Direct:
			return n.nc.SetReadDeadline(time.Time{})
		case a.Op == protocol.OpExit:
			return fmt.Errorf("%w: the server sees another address than %s, so %w", errLifelineRefused, own, errIndirect)
		case a.Op != protocol.OpError:
			return errors.New("the server sent an answer to a request that is not pending")
		case a.Code == protocol.CodeUnknownOp:
			return fmt.Errorf("%w: the server lacks the profile exit: it is older, or does not run on Linux", errLifelineRefused)
		case a.Code == protocol.CodeLimit, a.Code == protocol.CodeForbidden:
			return fmt.Errorf("%w: %w", errLifelineRefused, serverError(&a))
		default:
			return serverError(&a)
		}
	}
	return err
}

// maintain sends pings and unties until the connection fails or is reset.
func (n *lifelineConn) maintain() error {
	l := n.line
	pongs, failed := make(chan struct{}, 1), make(chan error, 1)
	l.set.wg.Go(func() { failed <- n.read(pongs) })
	pings := time.NewTicker(idlePing)
	defer pings.Stop()
	var silent, resend <-chan time.Time
	wakeUp(l.owes)
	for {
		var out []byte
		ping, owed := false, false
		select {
		case err := <-failed:
			return err
		case <-silent:
			return errors.New("no answer to a ping")
		case <-pongs:
			silent = nil
		case <-pings.C:
			ping = true
		case <-l.verify:
			ping = true
		case <-l.owes:
			out, owed = n.owedUnties(false)
		case <-resend:
			resend = nil
			out, owed = n.owedUnties(true)
		}
		if owed && resend == nil {
			resend = time.After(resendEvery)
		}
		if ping && silent == nil {
			out, silent = protocol.AppendPing(nil, []byte("lifeline")), time.After(resetAfter)
		}
		err := n.write(out)
		if err != nil {
			return err
		}
	}
}

// owedUnties returns the lines to send, and whether any untie is owed. Unless they are due again,
// unties wait for the answers to earlier ones, so that a burst of detaches does not repeat them.
func (n *lifelineConn) owedUnties(again bool) (out []byte, owed bool) {
	ls := n.line.set
	ls.c.mu.Lock()
	defer ls.c.mu.Unlock()
	if again || len(n.unties) == 0 {
		for id := range ls.owed {
			if len(n.unties) == unansweredTop {
				break
			}
			n.unties = append(n.unties, id)
			out = protocol.AppendUntie(out, []byte(id.key), id.token)
		}
	}
	return out, len(ls.owed) > 0
}

// read reads each answer at once: with unread input, the end of the process would send a reset.
func (n *lifelineConn) read(pongs chan<- struct{}) (err error) {
	for err == nil {
		var a protocol.Answer
		err = n.next(&a)
		switch {
		case err != nil, a.Op == opH:
		case a.For == opP:
			wakeUp(pongs)
		default:
			err = n.untieAnswered(&a)
		}
	}
	return err
}

func (n *lifelineConn) untieAnswered(a *protocol.Answer) error {
	ls := n.line.set
	ls.c.mu.Lock()
	defer ls.c.mu.Unlock()
	i := slices.IndexFunc(n.unties, func(id grantID) bool { return id.key == string(a.Key) })
	pending := a.For == protocol.OpUntie && i >= 0
	if !pending || (a.Op == protocol.OpUntie && a.Token != n.unties[i].token) {
		return errors.New("the server sent an answer to a request that is not pending")
	}
	id := n.unties[i]
	n.unties = slices.Delete(n.unties, i, i+1)
	if a.Op == protocol.OpUntie || a.Code == protocol.CodeNotHeld || a.Code == protocol.CodeForbidden {
		ls.untied(id)
		wakeUp(n.line.owes) // others may have waited for this answer
	}
	return nil
}

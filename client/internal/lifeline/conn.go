package lifeline

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/protocol"
)

// conn speaks the protocol on one connection of a lifeline.
type conn struct {
	line   *lifeline
	nc     net.Conn
	lines  protocol.Lines
	unties []grantID // unanswered, oldest first; guarded by Set.mu
}

func (n *conn) write(out []byte) error {
	if len(out) == 0 {
		return nil
	}
	err := n.nc.SetWriteDeadline(time.Now().Add(machine.ResetAfterPing))
	if err == nil {
		_, err = n.nc.Write(out)
	}
	return err
}

func (n *conn) next(a *protocol.Answer) error {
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
func (n *conn) greet(secret string, tie []byte, deadline time.Time) error {
	settings := &n.line.set.settings
	own := n.nc.LocalAddr()
	tcp, isTCP := own.(*net.TCPAddr)
	if isTCP {
		own = &net.TCPAddr{IP: tcp.IP, Port: tcp.Port} // without a zone
	}
	out := protocol.AppendHello(nil, []byte(settings.Name), []byte(secret))
	out = protocol.AppendExit(out, []byte(own.String()), tie, settings.Delay)
	err := errors.Join(n.nc.SetReadDeadline(deadline), n.write(out))
	for err == nil {
		var a protocol.Answer
		err = n.next(&a)
		switch {
		case err != nil, a.Op == protocol.OpHello:
		case a.Op == protocol.OpExit && string(a.Text) == protocol.Direct:
			return n.nc.SetReadDeadline(time.Time{})
		case a.Op == protocol.OpExit:
			return fmt.Errorf("%w: the server sees another address than %s, so %w", errRefused, own, errIndirect)
		case a.Op != protocol.OpError:
			return errors.New("the server sent an answer to a request that is not pending")
		case a.Code == protocol.CodeUnknownOp:
			return fmt.Errorf("%w: the server lacks the profile exit: it is older, or does not run on Linux", errRefused)
		case a.Code == protocol.CodeLimit, a.Code == protocol.CodeForbidden:
			return fmt.Errorf("%w: %w", errRefused, settings.NewServerError(&a))
		default:
			return settings.NewServerError(&a)
		}
	}
	return err
}

// maintain sends pings and unties until the connection fails or is reset.
func (n *conn) maintain() error {
	l := n.line
	pongs, failed := make(chan struct{}, 1), make(chan error, 1)
	l.set.goroutines.Go(func() { failed <- n.read(pongs) })
	pings := time.NewTicker(machine.PingWhenIdle)
	defer pings.Stop()
	var silent, resend <-chan time.Time
	signal(l.owes)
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
			resend = time.After(machine.ResendEvery)
		}
		if ping && silent == nil {
			out, silent = protocol.AppendPing(nil, []byte("lifeline")), time.After(machine.ResetAfterPing)
		}
		err := n.write(out)
		if err != nil {
			return err
		}
	}
}

// owedUnties returns the lines to send, and whether any untie is owed. Unless they are due again,
// unties wait for the answers to earlier ones, so that a burst of detaches does not repeat them.
func (n *conn) owedUnties(again bool) (out []byte, owed bool) {
	s := n.line.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if again || len(n.unties) == 0 {
		for id := range s.owed {
			if len(n.unties) == machine.MaxPending {
				break
			}
			n.unties = append(n.unties, id)
			out = protocol.AppendUntie(out, []byte(id.key), id.token)
		}
	}
	return out, len(s.owed) > 0
}

// read reads each answer at once: with unread input, the end of the process would send a reset.
func (n *conn) read(pongs chan<- struct{}) (err error) {
	for err == nil {
		var a protocol.Answer
		err = n.next(&a)
		switch {
		case err != nil, a.Op == protocol.OpHello:
		case a.For == protocol.OpPing:
			signal(pongs)
		default:
			err = n.untieAnswered(&a)
		}
	}
	return err
}

func (n *conn) untieAnswered(a *protocol.Answer) error {
	s := n.line.set
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(n.unties, func(id grantID) bool { return id.key == string(a.Key) })
	pending := a.For == protocol.OpUntie && i >= 0
	if !pending || (a.Op == protocol.OpUntie && a.Token != n.unties[i].token) {
		return errors.New("the server sent an answer to a request that is not pending")
	}
	id := n.unties[i]
	n.unties = slices.Delete(n.unties, i, i+1)
	if a.Op == protocol.OpUntie || a.Code == protocol.CodeNotHeld || a.Code == protocol.CodeForbidden {
		s.untied(id)
		signal(n.line.owes) // others may have waited for this answer
	}
	return nil
}

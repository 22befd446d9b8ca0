package server

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/stile-lock/stile/conformance/internal/tcp"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

const behindAProxy = "the profile exit is not judged, because the server sees the suite through a proxy or NAT"

// exitSteps has the steps of the profile exit.
func (s *scenario) exitSteps(step func(string, any)) {
	step(`^WHO has a lifeline with a delay of ([\d.]+) s$`, func(who, delay string) error {
		return s.openLifeline(who, delay, rightPort, protocol.Direct)
	})
	step(`^WHO states another port for a lifeline, and is told that it is indirect$`, func(who string) error {
		return s.openLifeline(who, "0", anotherPort, protocol.Indirect)
	})
	step(`^WHO states the right port on a new connection, and is told that it is indirect$`, func(who string) error {
		return s.openLifeline(who, "0", rightPort, protocol.Indirect)
	})
	step(`^the lifeline of WHO (closes in order|is reset)$`, s.endLifeline)
	step(`^WHO is granted (\S+) ([\d.]+) s after that$`, func(who, key, delay string) error {
		s.last = moment{s.last.before + suite.Seconds(delay), s.last.after + suite.Seconds(delay)}
		return s.grantedWithin(suite.Late)(who, key)
	})
}

// prepareExit leaves the profile out where no lifeline is possible, such as at the published port of a container.
func prepareExit(found *suite.Target, nc net.Conn, in *bufio.Reader) {
	if !found.Has["value"] {
		found.Absent["records"] = "the server does not list the profile value"
	}
	if !found.Has["exit"] {
		return
	}
	// The scenarios judge a server that does not answer.
	_, _ = fmt.Fprintf(nc, "X %s %s 0\n", nc.LocalAddr(), newTie())
	answer, _ := in.ReadString('\n')
	if slices.Contains(strings.Fields(answer), protocol.Indirect) {
		found.Judged = slices.DeleteFunc(found.Judged, func(profile string) bool { return profile == "exit" })
		found.Note = strings.TrimPrefix(found.Note+"; "+behindAProxy, "; ")
	}
}

func newTie() string { return (protocol.TieMark + rand.Text())[:protocol.TieLen] }

func (s *scenario) tie(who string) string {
	if s.ties[who] == "" {
		s.ties[who] = newTie()
	}
	return s.ties[who]
}

// statedPort says which port an X names.
type statedPort int

const (
	rightPort statedPort = iota
	anotherPort
)

func (s *scenario) openLifeline(who, delay string, port statedPort, verdict string) error {
	name := who + "'s lifeline"
	if s.lifelines[who] != nil {
		name = who + "'s second lifeline"
	}
	nc, err := s.t.dial(s.w.Context())
	if err != nil {
		return s.w.Fail("the server to accept "+name, err.Error())
	}
	s.lifelines[who] = nc
	c, err := s.begin(name, nc, true)
	if err != nil {
		return err
	}
	addr, err := netip.ParseAddrPort(nc.LocalAddr().String())
	if err != nil {
		return err
	}
	if port == anotherPort {
		addr = netip.AddrPortFrom(addr.Addr(), addr.Port()^1)
	}
	if _, err := c.Send(fmt.Sprintf("X %s %s %s", addr, s.tie(who), delay)); err != nil {
		return err
	}
	expected := fmt.Sprintf("X %s %s", addr, verdict)
	a, err := c.Answer(protocol.OpExit, addr.String(), suite.ServerAnswer)
	if err != nil {
		return c.wrong(expected, err)
	}
	return s.w.Expect(strings.HasPrefix(a.Text, expected), expected, a.Text)
}

// endLifeline ends the connection below TLS, as a kernel does.
func (s *scenario) endLifeline(who, how string) error {
	nc := s.lifelines[who]
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	if how == "is reset" {
		if err := nc.(tcp.Conn).SetLinger(0); err != nil {
			return s.w.Fail("the lifeline to be open", err.Error())
		}
	}
	s.w.Note(who+"'s lifeline", "%s", how)
	before := s.w.Now()
	_ = nc.Close() // the next step judges the effect
	s.last = moment{before, s.w.Now()}
	return s.settle()
}

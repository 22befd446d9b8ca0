package client

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/internal/mutants/internal/durable"
	"github.com/stile-lock/stile/conformance/internal/tcp"
	"github.com/stile-lock/stile/conformance/testee"
	"github.com/stile-lock/stile/protocol"
)

// exitFault is a wrong way to keep a lifeline.
type exitFault int

const (
	lifelineUnasked exitFault = iota + 1
	noncesUntied
	closesInOrder
	answersEndInOrder
	neverRedials
	detachUnguarded
	untiesOnce
	neverRestores
	noProbe
	probesWithTheTie
	probeClosesInOrder
	retriesIndirect
	closeResets
	closeReleases
	noReleaseAfterClose
	outlastsTheRelease
)

// lifeline has as much of SPEC.md 13.29 as the scenarios need: one address, and one untie at a time.
// It ignores errors of writes, because its reader sees them too.
type lifeline struct {
	mu       durable.Mutex
	fault    exitFault
	nc       tcp.Conn // nil between two connections
	owed     bool     // the answer to a U
	ended    bool
	indirect bool // a server has said so
}

// start opens the lifeline if the command dial asks for it.
func (l *lifeline) start(c *Client, r testee.Request) {
	if l.fault == lifelineUnasked && r.FreeAfterExitMS == nil {
		go func() {
			listed := false
			c.wait(time.Now().Add(time.Second), nil, func() bool {
				listed = c.exitListed
				return listed
			})
			if listed {
				l.serve(r.Addrs[0], protocol.TieMark+c.prefix, 0)
			}
		}()
	}
	if r.FreeAfterExitMS == nil {
		return
	}
	tie := protocol.TieMark + c.prefix
	if l.fault != noncesUntied {
		c.prefix = tie
	}
	go func() {
		for l.attempt(r.Addrs[0], tie, time.Duration(*r.FreeAfterExitMS)*time.Millisecond) && l.fault != neverRedials {
			time.Sleep(250 * time.Millisecond)
		}
	}()
}

// attempt opens the lifeline if a probe is direct, and reports whether another attempt is needed.
func (l *lifeline) attempt(addr, tie string, delay time.Duration) bool {
	verdict := protocol.Direct
	if l.fault != noProbe {
		verdict = l.probe(addr, tie, delay)
	}
	if verdict == protocol.Direct {
		l.serve(addr, tie, delay)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	indirect := l.indirect || verdict == protocol.Indirect
	return !l.ended && (!indirect || l.fault == retriesIndirect)
}

// probe returns the last word of the answer to an X, or nothing.
func (l *lifeline) probe(addr, tie string, delay time.Duration) string {
	nc, err := tcp.Dial(context.Background(), addr)
	if err != nil {
		return ""
	}
	defer func() { _ = nc.Close() }()
	if l.fault != probeClosesInOrder {
		_ = nc.(tcp.Conn).SetLinger(0)
	}
	if l.fault != probesWithTheTie {
		tie = (protocol.TieMark + rand.Text())[:protocol.TieLen]
	}
	_ = nc.SetDeadline(time.Now().Add(3 * time.Second))
	_, _ = nc.Write(opening(nc, tie, delay))
	answers := bufio.NewScanner(nc)
	for answers.Scan() {
		fields := strings.Fields(answers.Text())
		if len(fields) == 3 && fields[0] == "X" {
			return fields[2]
		}
	}
	return ""
}

// opening is the H and the X of a probe or a lifeline.
func opening(nc net.Conn, tie string, delay time.Duration) []byte {
	return protocol.AppendExit([]byte("H 1 "+plainName+"\n"), []byte(nc.LocalAddr().String()), []byte(tie), delay)
}

// serve keeps one connection until it ends, or is found to be indirect.
func (l *lifeline) serve(addr, tie string, delay time.Duration) {
	nc, err := tcp.Dial(context.Background(), addr)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return
	}
	l.nc = nc.(tcp.Conn)
	l.owe(l.owed)
	l.indirect = false
	_, _ = nc.Write(opening(nc, tie, delay))
	for in, more := bufio.NewScanner(nc), true; more && !l.ended && !l.indirect; {
		l.mu.Unlock()
		more = in.Scan()
		l.mu.Lock()
		l.indirect = strings.HasSuffix(in.Text(), protocol.Indirect)
		if strings.HasPrefix(in.Text(), "U ") {
			l.owe(false)
		}
	}
	l.disconnect(l.fault != answersEndInOrder)
}

// owe makes the end of the process a reset while an untie is owed.
func (l *lifeline) owe(owed bool) {
	l.owed = owed
	switch {
	case l.nc == nil:
	case owed && l.fault != detachUnguarded:
		_ = l.nc.SetLinger(0)
	case l.fault != neverRestores:
		_ = l.nc.SetLinger(-1)
	}
}

func (l *lifeline) disconnect(reset bool) {
	if l.nc == nil {
		return
	}
	if reset {
		_ = l.nc.SetLinger(0)
	}
	_ = l.nc.Close()
	l.nc = nil
}

// end stands for the end of the process, or with a reset for the client's close.
func (l *lifeline) end(reset bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.disconnect(reset)
}

func (l *lifeline) untie(key, token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.owe(true)
	go func() {
		for l.sendUntie(key, token) && l.fault != untiesOnce {
			time.Sleep(200 * time.Millisecond)
		}
	}()
}

func (l *lifeline) sendUntie(key, token string) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.owed && l.nc != nil {
		_, _ = fmt.Fprintf(l.nc, "U %s %s\n", key, token)
	}
	return l.owed && !l.ended
}

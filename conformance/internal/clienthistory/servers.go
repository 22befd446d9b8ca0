package clienthistory

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stile-lock/stile/conformance/internal/scripted"
	"github.com/stile-lock/stile/conformance/internal/table"
	"github.com/stile-lock/stile/conformance/suite"
	"github.com/stile-lock/stile/protocol"
)

// tick is how often the servers look for requests and answers that are due.
const tick = 10 * time.Millisecond

const profiles = "keep,ping,hello,resume,share,value"

// Servers are scripted servers with one lock table, behind a network that delays and loses lines.
type Servers struct {
	w   *suite.World
	all []*server

	mu     sync.Mutex
	now    time.Duration
	table  table.Table
	links  []*link // the index is the table's number for the connection
	linkOf map[*scripted.Conn]*link
	keys   map[string]*keyFault
	faults *schedule // nil while the servers work well
}

type server struct {
	*scripted.Server
	refusesUntil time.Duration
	movedTo      string        // empty if it refuses with no-active
	downUntil    time.Duration // 0 while it listens
}

// keyFault is what all servers do with the requests for one key.
type keyFault struct{ refusedUntil, heldUntil time.Duration }

// link is the network between the client and a server, for one connection.
type link struct {
	conn     *scripted.Conn
	server   *server
	number   table.Connection
	requests []request
	answers  []answer

	requestsWait, answersWait delay
	resetAt                   time.Duration // 0: never
	// deliversLate says that requests still arrive after the connection has ended (SPEC.md 13.11).
	deliversLate bool
	isOver       bool
}

type request struct {
	protocol.Request
	due time.Duration
}

type answer struct {
	line []byte
	due  time.Duration
}

// delay is what holds up the lines of one direction.
type delay struct {
	silentUntil        time.Duration
	latency, slowUntil time.Duration
}

func (d delay) due(now time.Duration) time.Duration {
	if now < d.slowUntil {
		return max(now+d.latency, d.silentUntil)
	}
	return max(now, d.silentUntil)
}

// Serve makes the network's servers share one lock table until the scenario ends.
func Serve(network *scripted.Network) *Servers {
	s := &Servers{w: network.W, linkOf: map[*scripted.Conn]*link{}, keys: map[string]*keyFault{}}
	for _, scriptedServer := range network.Servers {
		v := &server{Server: scriptedServer}
		s.all = append(s.all, v)
		for _, op := range "HPACRKFW" {
			v.On(string(op), 0, func(c *scripted.Conn, line *scripted.Entry) { s.receive(v, c, line.Text) })
		}
	}
	s.runUntilCleanup()
	return s
}

// runUntilCleanup stops before the scripted servers do, so that none of them listens again afterwards.
func (s *Servers) runUntilCleanup() {
	stop := make(chan struct{})
	ticker := time.NewTicker(tick)
	s.w.Cleanup(func(context.Context) { stop <- struct{}{} })
	go func() {
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				s.mu.Lock()
				s.advance()
				s.mu.Unlock()
			case <-stop:
				return
			}
		}
	}()
}

func (s *Servers) receive(v *server, c *scripted.Conn, line string) {
	var r request
	code := protocol.ParseRequest([]byte(line), &r.Request)
	if code != 0 {
		return // the scripted server has failed the scenario
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advanceTable()
	l := s.linkOf[c]
	if l == nil {
		l = &link{conn: c, server: v, number: table.Connection(len(s.links))}
		s.links = append(s.links, l)
		s.linkOf[c] = l
	}
	if s.faults != nil {
		s.faults.see(l, r.Request)
	}
	r.due = l.requestsWait.due(s.now)
	if len(l.requests) > 0 {
		r.due = max(r.due, l.requests[len(l.requests)-1].due)
	}
	l.requests = append(l.requests, r)
	if len(l.requests) == 1 { // any other waits for the tick, lest a flood cost quadratic time
		s.carry(l)
	}
}

func (s *Servers) advanceTable() {
	s.now = s.w.Now()
	s.table.Advance(s.now)
	s.collectAnswers()
}

// advance brings everything up to the present.
func (s *Servers) advance() {
	s.advanceTable()
	for _, v := range s.all {
		if v.downUntil != 0 && s.isDue(v.downUntil) {
			s.listenAgain(v)
		}
	}
	for _, l := range s.links {
		s.carry(l)
	}
}

// isDue reports whether a fault that was to last until then is over.
func (s *Servers) isDue(at time.Duration) bool { return s.faults == nil || at <= s.now }

func (s *Servers) listenAgain(v *server) {
	v.downUntil = 0
	err := v.Up()
	if err != nil {
		s.w.Fault(s.w.NotJudged("%s could not listen again: %v", v.Name, err))
	}
}

// carry passes on what is due on a link.
func (s *Servers) carry(l *link) {
	if l.isOver {
		return
	}
	if l.resetAt != 0 && s.isDue(l.resetAt) {
		l.conn.Reset()
	}
	isOpen := l.conn.Open()
	if !isOpen && !l.deliversLate {
		l.requests = nil
	}
	s.serveDue(l)
	for len(l.answers) > 0 && s.isDue(l.answers[0].due) {
		l.conn.Send(strings.TrimSuffix(string(l.answers[0].line), "\n"))
		l.answers = l.answers[1:]
	}
	if !isOpen && len(l.requests) == 0 {
		l.isOver = true
		s.table.RefuseWaiters(l.number, "")
		s.collectAnswers()
	}
}

// serveDue keeps the order of the requests for each key (SPEC.md 3.4).
func (s *Servers) serveDue(l *link) {
	waiting := l.requests[:0]
	for _, r := range l.requests {
		if s.isDue(r.due) && s.isDue(s.key(r.Key).heldUntil) {
			s.serve(l, r.Request)
		} else {
			waiting = append(waiting, r)
		}
	}
	l.requests = waiting
}

func (s *Servers) key(name []byte) *keyFault {
	k := s.keys[string(name)]
	if k == nil {
		k = &keyFault{}
		s.keys[string(name)] = k
	}
	return k
}

func (s *Servers) serve(l *link, r protocol.Request) {
	switch {
	case r.Op == protocol.OpHello:
		s.answer(l, protocol.AppendWelcome(nil, []byte(l.server.Addr), []byte(profiles)))
	case r.Op == protocol.OpPing:
		s.answer(l, protocol.AppendPing(nil, r.Key))
	case !s.isDue(l.server.refusesUntil):
		s.table.Refuse(l.number, r, l.server.movedTo)
	case !s.isDue(s.key(r.Key).refusedUntil):
		s.table.Refuse(l.number, r, "")
	default:
		s.table.Serve(l.number, r)
	}
	s.collectAnswers()
}

func (s *Servers) collectAnswers() {
	for _, a := range s.table.Answers() {
		s.answer(s.links[a.To], a.Line)
	}
}

func (s *Servers) answer(l *link, line []byte) {
	l.answers = append(l.answers, answer{line, l.answersWait.due(s.now)})
}

// linksTo returns the links of a server whose requests may still arrive.
func (s *Servers) linksTo(v *server) []*link {
	return slices.DeleteFunc(slices.Clone(s.links), func(l *link) bool { return l.server != v || l.isOver })
}

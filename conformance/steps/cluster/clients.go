package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/conformance/cluster/rig"
	"github.com/stile-lock/stile/conformance/internal/lines"
	"github.com/stile-lock/stile/conformance/suite"
)

// place identifies a client's connection to a node.
type place struct {
	who  string
	node int
}

// ask identifies a client's request for a key.
type ask struct{ who, key string }

// held is a grant that a client received. Its lease began between earliest and
// read.
type held struct {
	key            string
	token          uint64
	lease          time.Duration
	earliest, read time.Duration
}

// conn is a connection that matches answers to requests by op and key (SPEC.md
// 3.2).
type conn struct {
	lines.Client
	s    *scenario
	node int
	sent map[string]time.Time // when a key was asked for last
}

// record records each grant, for the checks of the tokens.
func (c *conn) record(a lines.Answer) bool {
	if a.Op == 'A' {
		c.s.grants = append(c.s.grants, rig.Grant{Node: c.node, Key: a.Key, Token: a.Token, Sent: c.sent[a.Key], At: time.Now()})
	}
	return true
}

// connect opens a client's connection to a node.
func (s *scenario) connect(who string, n *rig.Node) (*conn, error) {
	ctx, cancel := context.WithTimeout(s.w.Context(), suite.Answer)
	defer cancel()
	nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", n.Advertise)
	if err != nil {
		if s.w.Context().Err() != nil {
			return nil, s.w.Stopped()
		}
		return nil, s.w.Fail(s.label(n.ID)+" to accept a connection", err.Error())
	}
	name := fmt.Sprintf("%s@%s", who, strings.TrimPrefix(s.label(n.ID), "node "))
	c := &conn{s: s, node: n.ID, sent: map[string]time.Time{}}
	c.Client = lines.Client{Conn: lines.New(s.w, name, nc), Filter: c.record}
	if s.t.Secret != "" {
		hello := "H 1 " + clientName
		if _, err := c.SendAs(hello+secretField(s.t.Secret), hello+" (the secret)"); err != nil {
			return nil, err
		}
		a, err := c.Answer('H', "1", suite.Answer)
		if err != nil {
			return nil, c.Missing("the secret to be accepted", err)
		}
		if a.Op != 'H' {
			return nil, s.w.Fail("the secret to be accepted by "+s.label(n.ID), a.Text)
		}
	}
	return c, nil
}

// at returns a client's connection to a node, and opens it on first use.
func (s *scenario) at(who, where string) (*conn, error) {
	n, err := s.node(where)
	if err != nil {
		return nil, err
	}
	p := place{who, n.ID}
	if c := s.conns[p]; c != nil {
		return c, nil
	}
	c, err := s.connect(who, n)
	if err == nil {
		s.conns[p] = c
	}
	return c, err
}

// send sends a request line as it is.
func (c *conn) send(line string) error {
	f := strings.Split(line, " ")
	if len(f) > 1 {
		c.sent[f[1]] = time.Now()
	}
	before, err := c.Send(line)
	if err == nil && len(f) > 2 {
		c.s.asks[ask{c.who(), f[1]}] = moment{before, c.s.w.Now()}
	}
	return err
}

func (c *conn) who() string { who, _, _ := strings.Cut(c.Name, "@"); return who }

// ask sends one request over a new connection, outside the transcript.
func (t *target) ask(addr, line string, within time.Duration) (lines.Answer, error) {
	d, err := t.dial(addr, within)
	if err != nil {
		return lines.Answer{}, err
	}
	defer d.Close()
	return d.ask(line, within)
}

// sign matches the placeholders in feature files: {Ann:door} is the token of Ann's
// newest grant of door, and {one} is the address of node one.
var sign = regexp.MustCompile(`\{(\w+)(?::(\S+?))?\}`)

// expand replaces the placeholders. field is the index of the key.
func (s *scenario) expand(text string, field int) (string, error) {
	f := strings.Split(text, " ")
	if len(f) > field && f[field] != "?" && f[field-1] != "P" && f[field-1] != "H" && f[0] != "P" && f[0] != "H" {
		f[field] = s.w.Key(f[field])
	}
	var bad error
	return sign.ReplaceAllStringFunc(strings.Join(f, " "), func(m string) string {
		p := sign.FindStringSubmatch(m)
		if p[2] == "" {
			n, err := s.node("node " + p[1])
			if p[1] == "active" {
				n, err = s.node("the active")
			}
			if err != nil {
				bad = err
				return m
			}
			return n.Advertise
		}
		h, ok := s.held[ask{p[1], s.w.Key(p[2])}]
		if !ok {
			bad = fmt.Errorf("%s: %s was not granted %s before", m, p[1], p[2])
		}
		return strconv.FormatUint(h.token, 10)
	}), bad
}

func (s *scenario) sends(who, text, where string) error {
	c, err := s.at(who, where)
	if err != nil {
		return err
	}
	line, err := s.expand(text, 1)
	if err != nil {
		return err
	}
	return c.send(line)
}

// receives takes the answer that the pattern is about and compares it.
func (s *scenario) receives(who, text, where string) error {
	_, err := s.expect(who, text, where, suite.Answer)
	return err
}

func (s *scenario) expect(who, text, where string, within time.Duration) (lines.Answer, error) {
	c, err := s.at(who, where)
	if err != nil {
		return lines.Answer{}, err
	}
	p, err := lines.NewPattern(text, s.expand)
	if err != nil {
		return lines.Answer{}, err
	}
	a, err := c.Answer(p.Op, p.Key, within)
	if err != nil {
		return a, c.Missing(p.Text, err)
	}
	if err := s.matches(who, text, where, a); err != nil {
		return a, err
	}
	s.told(who, a)
	return a, nil
}

// told records a grant or a renewal that a client received.
func (s *scenario) told(who string, a lines.Answer) {
	k := ask{who, a.Key}
	if a.Op == 'A' || a.Op == 'K' {
		s.held[k] = held{a.Key, a.Token, a.Lease, s.asks[k].before, a.At}
	}
}

func (s *scenario) acquire(who, how, key, where, wait, lease, nonce string) error {
	if wait == "" {
		wait = "0"
	}
	if lease == "" {
		lease = "20"
	}
	line := "A " + key + " " + wait + " " + lease
	if nonce != "" {
		line += " " + nonce
	}
	if how == "holds" {
		a, err := s.askOne(who, where, line)
		if err != nil {
			return err
		}
		return s.matches(who, "A "+key+" TOKEN LEASE", where, a)
	}
	if err := s.sends(who, line, where); err != nil {
		return err
	}
	return s.w.Sleep(suite.Settle) // lets the node read the request
}

// matches compares an answer with a pattern.
func (s *scenario) matches(who, text, where string, a lines.Answer) error {
	c, err := s.at(who, where)
	if err != nil {
		return err
	}
	p, err := lines.NewPattern(text, s.expand)
	if err != nil {
		return err
	}
	return s.w.Expect(p.Matches(a), p.Text+" on "+c.Name, a.Text)
}

func (s *scenario) granted(who, key, where string) error {
	_, err := s.expect(who, "A "+key+" TOKEN LEASE", where, suite.Answer)
	return err
}

// toldAgain expects the grant that the client already has.
func (s *scenario) toldAgain(who, key, where string) error {
	before, ok := s.held[ask{who, s.w.Key(key)}]
	if !ok {
		return fmt.Errorf("%s was not granted %s before", who, key)
	}
	a, err := s.expect(who, "A "+key+" TOKEN LEASE", where, suite.Answer)
	if err != nil {
		return err
	}
	s.held[ask{who, s.w.Key(key)}] = before
	s.grants = s.grants[:len(s.grants)-1] // the grant was recorded before
	return s.w.Expect(a.Token == before.token, fmt.Sprintf("the grant with token %d again", before.token), a.Text)
}

func (s *scenario) release(who, key, where string) error {
	line := fmt.Sprintf("R %s {%s:%s}", key, who, key)
	a, err := s.askOne(who, where, line)
	if err != nil {
		return err
	}
	return s.matches(who, line, where, a)
}

func (s *scenario) keep(who, key, where, lease string) error {
	line := fmt.Sprintf("K %s {%s:%s} %s", key, who, key, lease)
	if err := s.sends(who, line, where); err != nil {
		return err
	}
	_, err := s.expect(who, line, where, suite.Answer)
	return err
}

func (s *scenario) keepsByDefault(who, key, where string) error {
	before := s.held[ask{who, s.w.Key(key)}]
	keep := fmt.Sprintf("K %s {%s:%s}", key, who, key)
	err := s.sends(who, keep+" 0", where)
	if err != nil {
		return err
	}
	a, err := s.expect(who, keep+" LEASE", where, suite.Answer)
	if err != nil {
		return err
	}
	left := (before.earliest + before.lease - a.At).Truncate(time.Millisecond)
	return s.w.Expect(a.Lease >= left, fmt.Sprintf("a lease of at least the %v that were left", left), a.Text)
}

func (s *scenario) quiet(who, where string) error {
	c, err := s.at(who, where)
	if err != nil {
		return err
	}
	return c.Quiet(suite.Way)
}

// state checks whether a key is held, with an acquire that doesn't queue.
func (s *scenario) state(key, want, where string) error {
	s.probes++
	who := fmt.Sprintf("probe%d", s.probes)
	a, err := s.askOne(who, where, "A "+key+" -1 1")
	if err != nil {
		return err
	}
	if want == "held" {
		return s.w.Expect(a.Op == 'T', key+" to be held: T for whoever asks for it without a wait", a.Text)
	}
	if a.Op != 'A' {
		return s.w.Fail(key+" to be free: granted to whoever asks for it", a.Text)
	}
	return s.release(who, key, where)
}

// takeMany takes many keys on one connection.
func (s *scenario) takeMany(who string, n int, where string) error {
	var keys, requests []string
	for i := range n {
		keys = append(keys, fmt.Sprintf("%s-%d", who, i+1))
		requests = append(requests, "A "+keys[i]+" -1 30")
	}
	answers, err := s.askAll(who, where, requests...)
	if err != nil {
		return err
	}
	for i, key := range keys {
		if err := s.matches(who, "A "+key+" TOKEN LEASE", where, answers[i]); err != nil {
			return err
		}
		s.many[who] = append(s.many[who], held{key: key, token: answers[i].Token})
	}
	return nil
}

// releaseMany releases the first n keys of takeMany.
func (s *scenario) releaseMany(who string, n int, where string) error {
	for _, h := range s.many[who][:n] {
		if err := s.release(who, h.key, where); err != nil {
			return err
		}
	}
	s.many[who+" released"] = append(s.many[who+" released"], s.many[who][:n]...)
	s.many[who] = s.many[who][n:]
	return nil
}

func (s *scenario) releaseRest(who, where string) error {
	return s.releaseMany(who, len(s.many[who]), where)
}

// stillHeld checks that all keys of a client are held.
func (s *scenario) stillHeld(who, where string) error {
	return s.allAre(s.many[who], "T", "held", where)
}

func (s *scenario) areFree(who, where string) error {
	return s.allAre(s.many[who+" released"], "A", "free", where)
}

func (s *scenario) allAre(list []held, answer, word, where string) error {
	if len(list) == 0 {
		return errors.New("there are no such keys")
	}
	s.probes++
	var requests []string
	for _, h := range list {
		requests = append(requests, "A "+h.key+" -1 0.5")
	}
	answers, err := s.askAll(fmt.Sprintf("probe%d", s.probes), where, requests...)
	if err != nil {
		return err
	}
	bad, first := 0, ""
	for _, a := range answers {
		if string(rune(a.Op)) != answer {
			if bad++; first == "" {
				first = a.Text
			}
		}
	}
	return s.w.Expect(bad == 0, fmt.Sprintf("all %d keys to be %s", len(list), word), fmt.Sprintf("%d are not, as the answer %s shows", bad, first))
}

// firstMoved sends acquires to a node until it redirects, and follows the redirect
// at once.
func (s *scenario) firstMoved(where, how string) error {
	n, err := s.node(where)
	if err != nil {
		return err
	}
	c, err := s.at("Zoe", where)
	if err != nil {
		return err
	}
	// A node that stops between two of Zoe's requests may just close her connection. A
	// waiter, Yan, must get an M.
	y, err := s.at("Yan", where)
	if err != nil {
		return err
	}
	for range 2 {
		if err := y.send("A " + s.w.Key("line") + " 0 30"); err != nil {
			return err
		}
	}
	first, err := y.Answer('A', s.w.Key("line"), suite.Answer)
	if err != nil {
		return y.Missing("the key, and a place in its queue", err)
	}
	if first.Op != 'A' {
		return s.w.Fail("Yan to get the key, and a place in its queue", first.Text)
	}
	end := s.w.Now() + suite.Stopped
	for i := 0; s.w.Now() < end; i++ {
		// Send some requests first, so that the node stops under load.
		if i == 20 {
			if err := s.do(where, how); err != nil {
				return err
			}
		}
		key := fmt.Sprintf("moving/%d", i)
		var a lines.Answer
		err := c.send("A " + s.w.Key(key) + " -1 1")
		if err == nil {
			a, err = c.Answer('A', s.w.Key(key), suite.Answer)
		}
		if err != nil && i >= 20 {
			if a, err = y.Answer('A', s.w.Key("line"), suite.Answer); err != nil {
				return y.Missing("M to the successor, as a waiter at a node that stopped", err)
			}
		}
		if err != nil {
			return c.Missing("service, or M to the successor", err)
		}
		switch {
		case a.Op == 'A':
			if err := s.w.Sleep(time.Millisecond); err != nil {
				return err
			}
			continue
		case a.Op != 'M' || i < 20:
			return s.w.Fail("service, and then M to the successor", a.Text)
		case a.Addr == n.Advertise:
			return s.w.Fail("M to the successor", "M to the very node that says so: "+a.Text)
		}
		return s.target(a)
	}
	return s.w.Fail(fmt.Sprintf("M from %s within %v of the signal to stop", where, suite.Stopped), "it goes on serving")
}

// target asks the node that a redirect named: it has to serve, after the time
// of a handoff at most.
func (s *scenario) target(m lines.Answer) error {
	label := s.labelOf(m.Addr)
	expected := fmt.Sprintf("%s, named by the first M, to serve, or to hold the request for %v at most", label, suite.HeldInHandoff)
	d, err := s.t.dial(m.Addr, suite.Answer)
	if err != nil {
		return s.w.Fail(expected, "it can't be reached: "+err.Error())
	}
	defer d.Close()
	start := s.w.Now()
	a, err := d.ask("A "+s.w.Key("moved")+" -1 1", suite.Answer)
	took := s.w.Now() - start
	s.w.Note("", "%s, asked at once, answers %s after %d ms", label, a.Text, took.Milliseconds())
	switch {
	case err != nil:
		return s.w.Fail(expected, err.Error())
	case a.Op != 'A':
		return s.w.Fail(expected, a.Text)
	case took > suite.HeldInHandoff+suite.Late:
		return s.w.Fail(expected, fmt.Sprintf("it did after %d ms", took.Milliseconds()))
	}
	for _, n := range s.c.Nodes() {
		if n.Advertise == m.Addr {
			s.active = n.ID
			s.grants = append(s.grants, rig.Grant{Node: n.ID, Key: a.Key, Token: a.Token, Sent: time.Now().Add(-took), At: time.Now()})
		}
	}
	return nil
}

// raw is a connection for polling, outside the transcript.
type raw struct {
	*rig.Conn
}

func (t *target) dial(addr string, within time.Duration) (*raw, error) {
	c, err := rig.Dial(addr)
	if err != nil {
		return nil, err
	}
	r := &raw{c}
	if t.Secret != "" {
		if a, err := r.ask("H 1 "+clientName+secretField(t.Secret), within); err != nil || a.Op != 'H' {
			r.Close()
			return nil, fmt.Errorf("the secret was not accepted: %s %v", a.Text, err)
		}
	}
	return r, nil
}

func (r *raw) ask(line string, within time.Duration) (lines.Answer, error) {
	if err := r.Send("%s", line); err != nil {
		return lines.Answer{}, err
	}
	text, err := r.Read(within)
	if err != nil {
		return lines.Answer{}, errors.New(lines.Why(err))
	}
	return lines.Parse(lines.Line{Text: text})
}

// probe asks one node for a key, again and again.
type probe struct {
	s     *scenario
	n     *rig.Node
	key   string
	pause time.Duration
	done  <-chan struct{}
	last  string // what was seen last
}

// untilGranted returns when the node granted, or 0 if it did not in time.
func (p *probe) untilGranted(limit time.Duration) (time.Duration, error) {
	s, w := p.s, p.s.w
	end := w.Now() + limit
	p.last = "nothing"
	var d *raw
	defer func() {
		if d != nil {
			d.Close()
		}
	}()
	for i := 0; ; i++ {
		select {
		case <-p.done:
			return 0, nil
		case <-w.Context().Done():
			return 0, w.Stopped()
		case <-time.After(p.pause):
		}
		left := end - w.Now()
		if left <= 0 {
			return 0, nil
		}
		if d == nil {
			var err error
			if d, err = s.t.dial(p.n.Advertise, left); err != nil {
				d, p.last = nil, "its connection is refused, or not opened: "+err.Error()
				continue
			}
			// A node that holds the request must not delay the scenario.
			if p.done != nil {
				go func(d *raw) {
					<-p.done
					d.Close()
				}(d)
			}
		}
		key := s.w.Key(fmt.Sprintf("%s/%d", p.key, i))
		sent := time.Now()
		a, err := d.ask("A "+key+" -1 1", left)
		if err != nil {
			d.Close()
			d = nil
			p.last = err.Error()
			continue
		}
		if p.last = a.Text; a.Op != 'A' {
			continue
		}
		at := w.Now()
		s.mu.Lock()
		s.grants = append(s.grants, rig.Grant{Node: p.n.ID, Key: key, Token: a.Token, Sent: sent, At: time.Now()})
		s.mu.Unlock()
		d.ask(fmt.Sprintf("R %s %d", key, a.Token), suite.AtOnce)
		return at, nil
	}
}

// Package names is a DNS server whose answers a test can delay or turn into failures.
package names

import (
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// Behaviour is how a server answers. The zero value answers at once and correctly.
type Behaviour struct {
	Delay   time.Duration
	Fails   bool // with SERVFAIL
	Forgets bool // with NXDOMAIN
}

// Server answers questions for the IPv4 addresses of a fixed set of names.
type Server struct {
	conn      net.PacketConn
	hosts     map[string]netip.Addr
	behaviour atomic.Pointer[Behaviour]
}

// Serve starts a server at a UDP address.
func Serve(addr string, hosts map[string]netip.Addr) (*Server, error) {
	conn, err := net.ListenPacket("udp", addr)
	if err != nil {
		return nil, err
	}
	s := &Server{conn: conn, hosts: hosts}
	s.Behave(Behaviour{})
	go s.serve()
	return s, nil
}

// Behave sets how the next questions are answered.
func (s *Server) Behave(b Behaviour) { s.behaviour.Store(&b) }

// Close stops the server.
func (s *Server) Close() error { return s.conn.Close() }

func (s *Server) serve() {
	packet := make([]byte, 1500)
	for {
		size, from, err := s.conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var query dnsmessage.Message
		err = query.Unpack(packet[:size])
		if err != nil || len(query.Questions) != 1 {
			continue
		}
		behaviour := *s.behaviour.Load()
		answer, err := s.answer(query, behaviour).Pack()
		if err != nil {
			continue
		}
		// An answer that can't be sent is a lost packet, which a resolver must expect.
		time.AfterFunc(behaviour.Delay, func() { _, _ = s.conn.WriteTo(answer, from) })
	}
}

func (s *Server) answer(query dnsmessage.Message, b Behaviour) *dnsmessage.Message {
	question := query.Questions[0]
	answer := &dnsmessage.Message{
		Header:    dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true, RecursionAvailable: true},
		Questions: query.Questions,
	}
	ip, known := s.hosts[strings.TrimSuffix(question.Name.String(), ".")]
	switch {
	case b.Fails:
		answer.RCode = dnsmessage.RCodeServerFailure
	case b.Forgets || !known:
		answer.RCode = dnsmessage.RCodeNameError
	case question.Type == dnsmessage.TypeA:
		answer.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
			Body:   &dnsmessage.AResource{A: ip.As4()},
		}}
	}
	return answer
}

package forward

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/stile-lock/stile/server/internal/peers/transport"
	"github.com/stile-lock/stile/server/internal/system/proxyproto"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

// A tunnel begins on the port for clients and peers, within TLS if the nodes have it:
//
//	dialer:    N 128 tunnel <dialer's id> <purpose> <caller's IP:port> <dialer's IP:port> <nonce>\n
//	acceptor:  128 (1 byte), nonce (16)
//	dialer:    proof (32)
//	acceptor:  verdict (1), proof (32)
//
// A proof is the HMAC-SHA256, under the cluster secret, of a label, the line, the acceptor's first 17 bytes, and
// the verdict once there is one. A release without tunnels takes the line for that of a later handshake between
// peers, and answers with its own version in place of 128.
//
// A client's bytes then travel on the bare TCP connection, because they have the client's own TLS. Each side
// speaks only when it has read all of the other side, so the outer TLS has buffered none of them.

const (
	version   = 128
	linePart  = "N 128 tunnel "
	nonceSize = 16

	dialerLabel   = "stile tunnel dialer\n"
	acceptorLabel = "stile tunnel acceptor\n"
)

// purpose is what a tunnel carries.
type purpose string

const (
	forClient purpose = "client"
	forAdmin  purpose = "admin"
	// forDirectClient also promises that the dialer closes the tunnel in order only if the caller's socket has done
	// so. A lifeline can then pass through it (SPEC.md 4.10), unless a proxy stands between the two nodes.
	forDirectClient purpose = "direct-client"
)

// The verdicts.
const (
	accepted byte = iota
	notActive
	noAdmin
)

var (
	errTooOld    = errors.New("its release takes no forwarded connections: upgrade that node")
	errNotActive = errors.New("it does not serve at the moment")
	errNoAdmin   = errors.New("it runs with --admin=off")
	errClosed    = errors.New("it has closed the connection, see its log")
	errUnproved  = errors.New("the two nodes don't know each other: set the same --cluster-secret-file on all nodes")
)

// IsTunnel reports whether the first line of a connection is that of a tunnel.
func IsTunnel(first []byte) bool { return bytes.HasPrefix(first, []byte(linePart)) }

// parseLine reads the first line of a connection that comes from an address.
func parseLine(line []byte, from string) (p purpose, caller netip.AddrPort, err error) {
	f := strings.Split(string(line), " ")
	if !IsTunnel(line) || len(f) != 8 || bytes.IndexByte(line, '\n') != len(line)-1 {
		return "", caller, errors.New("the first line is malformed")
	}
	p = purpose(f[4])
	if p != forClient && p != forDirectClient && p != forAdmin {
		return "", caller, fmt.Errorf("the purpose %q is unknown: upgrade this node", p)
	}
	if p == forDirectClient && !namesItsSource(line, from) {
		p = forClient
	}
	caller, err = netip.ParseAddrPort(f[5])
	return p, caller, err
}

// namesItsSource reports whether a well-formed first line has the address that it comes from.
func namesItsSource(line []byte, from string) bool {
	return strings.Split(string(line), " ")[6] == from
}

// plain formats one end of a connection as the other end sees it if no proxy is in between.
func plain(addr net.Addr) string {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return "-"
	}
	return proxyproto.Plain(tcp.AddrPort()).String()
}

func proof(secret []byte, label string, parts ...[]byte) []byte {
	mac := secrets.NewMAC(secret)
	mac.Write(slices.Concat([]byte(label), slices.Concat(parts...)))
	return mac.Sum(nil)
}

// exchange sends bytes, and reads an answer of a fixed size.
func exchange(nc net.Conn, send []byte, size int) ([]byte, error) {
	_, err := nc.Write(send)
	if err != nil {
		return nil, err
	}
	answer := make([]byte, size)
	_, err = io.ReadFull(nc, answer)
	return answer, err
}

// dial opens a tunnel to a node. A node that refuses the first cluster secret may have the second.
func (s *Server) dial(ctx context.Context, addr string, p purpose, caller netip.AddrPort) (nc net.Conn, err error) {
	for _, secret := range s.cfg.Secret.Keys() {
		nc, err = s.dialWith(ctx, secret, addr, p, caller)
		if !errors.Is(err, errClosed) {
			break
		}
	}
	return nc, err
}

func (s *Server) dialWith(ctx context.Context, secret []byte, addr string, p purpose, caller netip.AddrPort) (net.Conn, error) {
	nc, err := s.cfg.Node.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	// So the death of this process is a reset. And a tunnel that it closes leaves no port occupied: see reset.go.
	resets := tcpOf(nc).SetLinger(0) == nil
	if p == forDirectClient && !resets {
		p = forClient
	}
	stop := context.AfterFunc(ctx, func() { reset(tcpOf(nc)) })
	err = s.dialHandshake(nc, secret, p, caller)
	inTime := stop()
	if !inTime {
		err = errors.New("it does not answer in time")
	}
	if err != nil {
		reset(tcpOf(nc))
		return nil, err
	}
	return nc, nil
}

func (s *Server) dialHandshake(nc net.Conn, secret []byte, p purpose, caller netip.AddrPort) error {
	line := fmt.Appendf(nil, "%s%d %s %s %s %s\n", linePart, s.cfg.Self, p, proxyproto.Plain(caller), plain(nc.LocalAddr()), rand.Text())
	challenge, err := exchange(nc, line, 1+nonceSize)
	if err != nil {
		return err
	}
	if challenge[0] != version {
		return errTooOld
	}
	answer, err := exchange(nc, proof(secret, dialerLabel, line, challenge), 1+sha256.Size)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errClosed, err)
	case !hmac.Equal(answer[1:], proof(secret, acceptorLabel, line, challenge, answer[:1])):
		return errUnproved
	case answer[0] == accepted:
		return nil
	case answer[0] == noAdmin:
		return errNoAdmin
	}
	return errNotActive
}

// Accept takes a tunnel whose first line was read. stranger says that its certificate shows that no node has
// dialed. If the tunnel carries a client, Accept returns that client's connection, for the caller to serve.
func (s *Server) Accept(nc net.Conn, line []byte, stranger bool) (client net.Conn) {
	_ = nc.SetDeadline(time.Now().Add(reachWithin))
	p, caller, err := s.acceptHandshake(nc, line, stranger)
	if err != nil {
		if errors.Is(err, errUnproved) {
			s.rejected.Log(s.cfg.Log, slog.LevelWarn, "forwarded connection rejected", slog.Any("error", err), slog.String("remote", transport.Remote(nc)))
		}
		s.cfg.Log.Debug("tunnel not opened", slog.Any("error", err), slog.String("remote", transport.Remote(nc)))
		_ = nc.Close()
		return nil
	}
	_ = nc.SetDeadline(time.Time{})
	if p == forAdmin {
		s.admin.Load().offer(adminConn{nc, caller})
		return nil
	}
	s.hadClient.Store(true)
	tunnel := proxyproto.From(caller, tcpOf(nc), p == forDirectClient)
	mayHaveProxy := !namesItsSource(line, plain(nc.RemoteAddr()))
	tunnel.CloseSecond = func() { go resetWhenDelivered(tunnel.TCPConn, mayHaveProxy) }
	return tunnel
}

func (s *Server) acceptHandshake(nc net.Conn, line []byte, stranger bool) (p purpose, caller netip.AddrPort, err error) {
	p, caller, err = parseLine(line, plain(nc.RemoteAddr()))
	if err != nil {
		return p, caller, err
	}
	challenge := append([]byte{version}, rand.Text()[:nonceSize]...)
	got, err := exchange(nc, challenge, sha256.Size)
	if err != nil {
		return p, caller, err
	}
	keys := s.cfg.Secret.Keys()
	proved := slices.IndexFunc(keys, func(secret []byte) bool { return hmac.Equal(got, proof(secret, dialerLabel, line, challenge)) })
	if stranger || tcpOf(nc) == nil || proved < 0 {
		return p, caller, errUnproved
	}
	verdict := []byte{accepted}
	var refusal error
	serves, _ := s.cfg.Node.Serving()
	switch {
	case p != forAdmin && !serves:
		verdict[0], refusal = notActive, errNotActive
	case p == forAdmin && s.admin.Load() == nil:
		verdict[0], refusal = noAdmin, errNoAdmin
	}
	_, err = nc.Write(slices.Concat(verdict, proof(keys[proved], acceptorLabel, line, challenge, verdict)))
	return p, caller, errors.Join(refusal, err)
}

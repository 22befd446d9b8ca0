package forward

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/hex"
	"net"
	"net/netip"
	"strings"
)

// DialAdmin opens a tunnel to the admin server of the peer with that address.
func (s *Server) DialAdmin(ctx context.Context, peer string, caller netip.AddrPort) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, reachWithin)
	defer cancel()
	return s.dial(ctx, peer, forAdmin, caller)
}

// DialActiveAdmin opens a tunnel to the admin server of the active node. It returns nil if no other node is
// active, or if that node can't be reached, which is logged.
func (s *Server) DialActiveAdmin(ctx context.Context, caller netip.AddrPort) net.Conn {
	tunnel, _, _ := s.reachActive(ctx, forAdmin, caller)
	return tunnel
}

// ListenAdmin returns a listener for the tunnels that other nodes open to this node's admin server. The remote
// address of each connection is that of the caller.
func (s *Server) ListenAdmin() net.Listener {
	l := &adminListener{conns: make(chan net.Conn)}
	l.life, l.end = context.WithCancel(s.life)
	s.admin.Store(l)
	return l
}

// Seal encrypts a caller's secret for another node. Nodes without TLS must not show on their network a secret
// that has reached them over loopback. The other node may have only one of two cluster secrets, so the text has a part
// for each.
func (s *Server) Seal(secret string) string {
	var parts []string
	for _, key := range s.cfg.Secret.Keys() {
		parts = append(parts, hex.EncodeToString(cipherOf(key).Seal(nil, nil, []byte(secret), nil)))
	}
	return strings.Join(parts, ",")
}

// Unseal undoes Seal.
func (s *Server) Unseal(sealed string) (secret string, err error) {
	for part := range strings.SplitSeq(sealed, ",") {
		b, err := hex.DecodeString(part)
		if err != nil {
			return "", err
		}
		for _, key := range s.cfg.Secret.Keys() {
			opened, err := cipherOf(key).Open(nil, nil, b, nil)
			if err == nil {
				return string(opened), nil
			}
		}
	}
	return "", errUnproved
}

func cipherOf(key []byte) cipher.AEAD {
	// Neither call fails with a key of 32 bytes.
	block, _ := aes.NewCipher(proof(key, "stile tunnel secrets\n"))
	gcm, _ := cipher.NewGCMWithRandomNonce(block)
	return gcm
}

type adminConn struct {
	net.Conn
	caller netip.AddrPort
}

func (c adminConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.caller) }

type adminListener struct {
	conns chan net.Conn
	life  context.Context
	end   context.CancelFunc
}

func (l *adminListener) offer(nc net.Conn) {
	select {
	case l.conns <- nc:
	case <-l.life.Done():
		_ = nc.Close()
	}
}

func (l *adminListener) Accept() (net.Conn, error) {
	select {
	case nc := <-l.conns:
		return nc, nil
	case <-l.life.Done():
		return nil, net.ErrClosed
	}
}

func (l *adminListener) Close() error {
	l.end()
	return nil
}

func (l *adminListener) Addr() net.Addr { return &net.TCPAddr{} }

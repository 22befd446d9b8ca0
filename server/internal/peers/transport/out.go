package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/server/internal/peers/peererr"
)

// out is a connection that this node dials, from the first attempt to its end.
type out struct {
	peer uint8
	addr string
	gen  uint64

	life context.Context
	cut  context.CancelCauseFunc

	before <-chan struct{} // closed after the last event of the connection before; may be nil
	done   chan struct{}   // closed after the last event of this one
	over   bool            // the next one may be dialed; guarded by Mesh.mu

	// Mesh.mu guards these too.
	basis  basis
	speaks int       // the highest cluster version that the peer allows
	toldAt time.Time // when the peer was sent the notice that it is shut out

	wake    chan struct{} // the queue may have messages
	recheck chan struct{} // see Mesh.Recheck

	mu    sync.Mutex // guards all below
	queue []byte     // messages
	full  bool       // no more messages are taken
}

// Dial tries once, in the background, to connect to a peer at a host:port. A host name is
// looked up each time; see findRoute. Dial does nothing if there is a connection to the peer already, or an
// attempt.
func (m *Mesh) Dial(peer uint8, addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.outs[peer]
	if m.closed || last != nil && !last.over {
		return
	}
	o := &out{peer: peer, addr: addr, gen: m.gen.Add(1), done: make(chan struct{}), wake: make(chan struct{}, 1), recheck: make(chan struct{}, 1)}
	o.life, o.cut = context.WithCancelCause(m.life)
	if last != nil {
		o.before = last.done
	}
	m.outs[peer] = o
	m.all.Go(func() { m.runOut(o) })
}

// CutOut resets the connection to a peer, or ends the attempt to connect.
func (m *Mesh) CutOut(peer uint8) {
	m.mu.Lock()
	o := m.outs[peer]
	m.mu.Unlock()
	if o != nil {
		m.endOut(o, ErrCut)
	}
}

// endOut ends a connection, if it has not ended already. The next one can be dialed at
// once.
func (m *Mesh) endOut(o *out, why error) {
	m.mu.Lock()
	o.over = true // from here on runOut does not let Send use it
	m.up[o.peer].CompareAndSwap(o, nil)
	m.mu.Unlock()
	o.cut(why)
}

// Send queues a message, without blocking and with a copy of payload. It reports false if
// there is no connection to the peer, or if the queue is full: then it cuts the connection.
func (m *Mesh) Send(peer uint8, payload []byte) bool {
	o := m.up[peer].Load()
	if o == nil {
		return false
	}
	if err := o.enqueue(payload); err != nil {
		m.endOut(o, err)
		return false
	}
	o.wakeWriter()
	return true
}

func (o *out) wakeWriter() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

func (o *out) enqueue(payload []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case len(payload) > MaxFrame:
		return fmt.Errorf("a frame of %d bytes is too long to send", len(payload))
	case o.full || len(o.queue)+len(payload) > maxQueue:
		o.full, o.queue = true, nil
		return fmt.Errorf("the peer does not read: more than %d bytes are queued for it", maxQueue)
	}
	o.queue = binary.LittleEndian.AppendUint32(o.queue, uint32(len(payload)))
	o.queue = append(o.queue, payload...)
	return nil
}

// release drops unsent messages.
func (o *out) release() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.full, o.queue = true, nil
}

// take returns the queued messages, and leaves an empty buffer for the next ones.
func (o *out) take(spare []byte) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	queue := o.queue
	o.queue = spare[:0]
	return queue
}

// runOut runs a connection from the dial to its end.
func (m *Mesh) runOut(o *out) {
	defer close(o.done)
	if o.before != nil {
		<-o.before
	}
	nc, theirs, refused, err := m.connect(o)
	if err != nil {
		err = whyEnded(o.life, err)
		m.endOut(o, err)
		var wrong incompatible
		m.emit(Event{Kind: DialFailed, Peer: o.peer, Gen: o.gen, Refused: refused, Incompatible: errors.As(err, &wrong), Err: err})
		return
	}
	stop := context.AfterFunc(o.life, func() { m.hangUp(nc) })
	defer stop()
	m.noteProof(o, theirs.secret)
	m.mu.Lock()
	o.speaks = theirs.speaks
	if !o.over {
		m.up[o.peer].Store(o)
	}
	m.mu.Unlock()
	m.linked[o.peer].Store(true)
	m.emit(Event{Kind: OutUp, Peer: o.peer, Gen: o.gen, Hello: theirs.hello, Stores: theirs.stores, Release: theirs.release, MaxVersion: theirs.speaks, Settings: theirs.settings})

	var others sync.WaitGroup
	others.Go(func() { m.endOut(o, o.write(nc, m.writeTimeout)) })
	others.Go(func() { m.runRechecks(o) })
	err = m.readFrames(o.life, bufio.NewReaderSize(nc, readSize), Event{Kind: Data, Peer: o.peer, Gen: o.gen})
	m.endOut(o, err)
	others.Wait()
	reset(nc)
	o.release()
	m.emit(Event{Kind: OutLost, Peer: o.peer, Gen: o.gen, Ended: processEnded(err), Err: context.Cause(o.life)})
}

// smallPacket is how many bytes are written at once. A broken network may drop large
// packets, and a heartbeat must not be lost with the messages beside it.
const smallPacket = 512

// write writes queued messages until the connection ends.
func (o *out) write(nc net.Conn, timeout time.Duration) error {
	var buf []byte
	for {
		if buf = o.take(buf); len(buf) == 0 {
			select {
			case <-o.wake:
			case <-o.life.Done():
				return context.Cause(o.life)
			}
			continue
		}
		nc.SetWriteDeadline(time.Now().Add(timeout))
		for part := range slices.Chunk(buf, smallPacket) {
			if _, err := nc.Write(part); err != nil {
				return fmt.Errorf("sending a message failed: %w", err)
			}
		}
	}
}

// connect dials the peer and does the handshake.
//
// If the connection is closed before the peer has sent anything, the peer's process has
// ended right after its kernel accepted the connection. But a network fault may also have
// reset the connection to a running node. So it tries again: if the process has ended, the
// second connection is refused.
//
// A handshake proves one secret, so a peer that refuses the first secret is dialed again with the second.
func (m *Mesh) connect(o *out) (nc net.Conn, theirs greeting, refused bool, err error) {
	if o.addr == "" {
		return nil, greeting{}, false, fmt.Errorf("the address of node %d is not known", o.peer)
	}
	keys := m.secretsFor(o.peer)
	if len(keys) == 0 {
		return nil, greeting{}, false, &peererr.Error{ID: o.peer, Addr: o.addr, Err: incompatible{errShutOut}}
	}
	r, err := m.findRoute(o.life, o.addr)
	if err != nil {
		return nil, greeting{}, false, &peererr.Error{ID: o.peer, Err: err}
	}
	ctx, cancel := context.WithTimeout(o.life, m.cfg.HandshakeTimeout)
	defer cancel()
	for _, secret := range keys {
		nc, theirs, refused, err = m.try(ctx, o, r, secret)
		if errors.Is(err, errNoAnswer) {
			nc, theirs, refused, err = m.try(ctx, o, r, secret)
		}
		if !errors.Is(err, errSecretRefused) {
			break
		}
	}
	if err != nil && r.lookupErr != nil {
		// Neither a refusal nor an answer at that address says anything about the peer.
		err = fmt.Errorf("%w; at its last address, %s: %s", r.lookupErr, r.addrs[0], peererr.Cause(err))
		return nil, greeting{}, false, &peererr.Error{ID: o.peer, Err: err}
	}
	return nc, theirs, refused, err
}

// errNoAnswer is the end of a connection on which the peer sent nothing.
var errNoAnswer = errors.New("the peer closed the connection without an answer")

func (m *Mesh) try(ctx context.Context, o *out, r route, secret []byte) (nc net.Conn, theirs greeting, refused bool, err error) {
	addr := o.addr
	nc, reached, err := m.dialRoute(ctx, r)
	if err != nil {
		// A host name can have several addresses. If one of them did not answer in time, the
		// node may still run.
		cut := errors.Is(err, errConnReset)
		refused = ctx.Err() == nil && (errors.Is(err, errConnRefused) || cut)
		if cut {
			err = fmt.Errorf("%w: %w", errNoAnswer, err)
		}
		return nil, greeting{}, refused, &peererr.Error{ID: o.peer, Err: err}
	}
	Tune(nc)
	deadline, _ := ctx.Deadline()
	nc.SetDeadline(deadline)
	dialed := nc // a return sets nc to nil while the function below may run
	stop := context.AfterFunc(o.life, func() { reset(dialed) })
	if m.cfg.TLS != nil {
		var over net.Conn
		if over, refused, err = m.secure(ctx, nc, o.peer, addr); err == nil {
			nc = over
		}
	}
	if err == nil {
		theirs, refused, err = m.dialHandshake(nc, o, secret)
	}
	if !stop() || err != nil {
		reset(nc)
		if o.life.Err() != nil {
			return nil, greeting{}, false, context.Cause(o.life)
		}
		return nil, greeting{}, refused, &peererr.Error{ID: o.peer, Addr: addr, Err: err}
	}
	nc.SetDeadline(time.Time{})
	m.noteAddress(addr, reached)
	return nc, theirs, false, nil
}

// attempts is how many connections a dial tries at most.
const attempts = 5

// staggeredDial begins an attempt to connect after every `pause`, while the earlier ones
// go on, and returns the result of the first that ends. If the network has lost the first
// packet of an attempt, the kernel repeats it only after a second: the next attempt is
// faster.
func staggeredDial(ctx context.Context, pause time.Duration, attempt func(context.Context) (net.Conn, error)) (net.Conn, error) {
	type result struct {
		nc  net.Conn
		err error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result)
	again := time.NewTicker(pause)
	defer again.Stop()
	for begun := 1; ; begun++ {
		go func() {
			nc, err := attempt(ctx)
			results <- result{nc, err}
		}()
		select {
		case <-again.C:
		case first := <-results:
			cancel()
			for range begun - 1 {
				if late := <-results; late.err == nil {
					late.nc.Close()
				}
			}
			return first.nc, first.err
		}
	}
}

// DialAsClient connects to another node's port as a client would, with this node's certificate.
func (m *Mesh) DialAsClient(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := m.dialTCP(ctx, m.linkedAddress(addr))
	if err != nil {
		return nil, err
	}
	Tune(nc)
	if m.cfg.TLS == nil {
		return nc, nil
	}
	host, _, _ := net.SplitHostPort(addr) // the dial has checked it
	over := tls.Client(nc, m.cfg.TLS(host))
	if err := over.HandshakeContext(ctx); err != nil {
		reset(nc)
		return nil, err
	}
	return over, nil
}

// dialTCP connects to an address, from LocalIP if the address is a loopback one.
func (m *Mesh) dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	if local := m.cfg.LocalIP.Unmap(); local.IsValid() {
		to, err := loopback(ctx, addr, local)
		if err != nil {
			return nil, err
		}
		if to != "" {
			addr, d.LocalAddr = to, net.TCPAddrFromAddrPort(netip.AddrPortFrom(local, 0))
		}
	}
	return d.DialContext(ctx, "tcp", addr)
}

// loopback looks addr up, and returns its first loopback address of the same family as
// local, or an empty string.
func loopback(ctx context.Context, addr string, local netip.Addr) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return "", err
	}
	for _, ip := range ips {
		if ip = ip.Unmap(); ip.IsLoopback() && ip.Is4() == local.Is4() {
			return net.JoinHostPort(ip.String(), port), nil
		}
	}
	return "", nil
}

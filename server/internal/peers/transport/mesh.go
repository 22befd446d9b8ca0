package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stile-lock/stile/server/internal/storage/fencing"
	"github.com/stile-lock/stile/server/internal/system/ratelog"
	"github.com/stile-lock/stile/server/internal/system/secrets"
)

const (
	// MaxHello is the longest hello. Sixteen long names fit.
	MaxHello = 8192

	// maxQueue is how many bytes of messages may be queued for a peer that does not read.
	maxQueue = 1 << 20

	// maxHandshakes is how many handshakes may be unfinished. For one more, the oldest
	// connection is closed.
	maxHandshakes = 64

	// writeTimeout is how long one write may take.
	writeTimeout = userTimeout

	// maxUnderWay is how much data the kernel buffers for a peer. More would fill the queue
	// of a slow network, and delay the heartbeats behind it.
	maxUnderWay = 256 << 10

	// A client that vanished is noticed after about half a minute: by keepalive probes, or by
	// data that is not acknowledged. A peer is noticed earlier, by its heartbeats.
	keepAliveIdle     = 15 * time.Second
	keepAliveInterval = 5 * time.Second
	keepAliveCount    = 3
	userTimeout       = 30 * time.Second
)

// Config has this node's identity, and how it reaches its peers.
type Config struct {
	Self        uint8  // id of this node
	Incarnation uint64 // random number of this process

	List   string       // the list of peers, for the reason that a rejected node gets
	Secret *secrets.Set // those of the cluster; if empty, only certificates tell nodes from others

	// Listed has the ids in the list of peers. This node shuts a peer out only if Needed of those nodes, itself
	// included, have one of its secrets.
	Listed []uint8
	Needed int

	// TLS, if not nil, returns the settings to dial a host with. Accepted connections come
	// with their TLS.
	TLS func(host string) *tls.Config
	// Host, if not nil, returns the host of a node in this node's own list. A peer that
	// claims to be that node must have shown a certificate for the host.
	Host func(id uint8) (host string, ok bool)

	// LocalIP, if valid, is the address to dial loopback peers from: that of a node which
	// listens on a loopback address itself.
	LocalIP netip.Addr
	// Dial, if not nil, connects to peers in place of TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// LastAddresses has, by the host:port of a peer, the IP address at which an earlier process of this
	// node reached it. That address is dialed while the host name can't be resolved. Reached, if not nil,
	// is called with each change, by several goroutines. It must not block.
	LastAddresses map[string]netip.Addr
	Reached       func(addr string, at netip.Addr)

	// Next appends a frame of data for a peer to buf. It reports false if there is none now;
	// then it is called again after a [Mesh.Kick]. One goroutine for each peer calls it.
	Next func(peer uint8, buf []byte) (frame []byte, ok bool)

	// Hello returns the hello for a handshake, MaxHello bytes at most, in a form that the oldest
	// cluster version has. It is called by several goroutines, right before sending.
	Hello func() []byte

	// Stores tells the peers that this node stores its table in sync mode, and reads the messages for that.
	Stores bool

	// Release names this build. MaxVersion is the highest cluster version that this node allows;
	// 0 is the oldest. Version, if not nil, returns the cluster version, for any goroutine: a peer
	// that can't speak it gets no connection.
	Release    string
	MaxVersion int
	Version    func() int

	// Settings, if not nil, returns a text without spaces that each handshake passes to the peer. It is called by
	// several goroutines.
	Settings func() string

	// HandshakeTimeout bounds connecting and handshake, together. The lookup of a name is not a part of it.
	HandshakeTimeout time.Duration

	Log *slog.Logger
}

// EventKind is the kind of an Event.
type EventKind uint8

const (
	OutUp      EventKind = iota + 1 // this node has connected to the peer: Send works now
	DialFailed                      // a dial has failed
	OutLost                         // the connection to the peer has ended: Send does not work
	InUp                            // the peer has connected to this node
	InLost                          // the connection from the peer has ended
	Message                         // Payload is a message from the peer's Send
	Data                            // Payload is a frame from the peer's Config.Next
	Rechecked                       // the peer has answered a handshake after [Mesh.Recheck]; if that has failed, Err says why
	Outdated                        // the secret of the peer's link was removed: the peer is being shut out, or else Err says why it is not yet
	ShutOut                         // the peer has shut this node out: all connections end next
)

func (k EventKind) String() string {
	switch k {
	case OutUp:
		return "out up"
	case DialFailed:
		return "dial failed"
	case OutLost:
		return "out lost"
	case InUp:
		return "in up"
	case InLost:
		return "in lost"
	case Message:
		return "message"
	case Data:
		return "data"
	case Rechecked:
		return "rechecked"
	case Outdated:
		return "outdated"
	case ShutOut:
		return "shut out"
	}
	return "unknown"
}

// Event is something that happened on the connections with a peer.
type Event struct {
	Kind  EventKind
	Peer  uint8
	Gen   uint64 // the number of the connection; a later one has a greater number
	Hello []byte // OutUp, InUp: from the peer

	// On OutUp: the peer's Config.Stores, Config.Release and Config.MaxVersion.
	Stores     bool
	Release    string
	MaxVersion int

	// Settings, on OutUp and Rechecked, is from the peer's Config.Settings.
	Settings string

	Payload []byte // valid until the event function returns

	// Refused, on DialFailed: no process runs there. The connection was refused, or closed
	// before the peer sent anything. If it is false, one may run: there was no answer in
	// time, or the address was not found.
	Refused bool
	// Incompatible, on DialFailed: the peer has answered, but the two can't work together.
	// Only one side uses TLS, a certificate or the secret is wrong, it speaks another
	// version, it is not a Stile node, or it has rejected this node, see [RejectedError].
	Incompatible bool

	// Ended, on OutLost and InLost: the peer's kernel closed the connection, as it does when
	// a process has ended. A reset does not count, as a firewall may have sent it.
	Ended bool

	Err error // on DialFailed, OutLost and InLost: the reason
}

// Mesh has this node's connections with all its peers.
type Mesh struct {
	cfg   Config
	event func(Event)

	// Tests replace these.
	writeTimeout time.Duration
	recheckAfter time.Duration
	recheckAgain time.Duration
	shutOutAfter time.Duration
	dial         func(ctx context.Context, addr string) (net.Conn, error)
	lookUp       func(ctx context.Context, network, host string) ([]netip.Addr, error)

	life context.Context // ends with Close
	end  context.CancelCauseFunc
	all  sync.WaitGroup // every goroutine

	gen atomic.Uint64 // the number of the last connection

	// By peer.
	up     [256]atomic.Pointer[out]        // the connection that Send uses
	linked [256]atomic.Bool                // there was such a connection
	kicked [fencing.MaxNodes]chan struct{} // Config.Next may have a frame

	mu         sync.Mutex
	closed     bool
	outs       map[uint8]*out // the last one to each peer, also after its end
	ins        map[uint8]*in
	names      map[string]*name // by the host:port of a peer
	handshakes []*in            // unfinished ones, the oldest first

	watchesSecrets bool // since the first Recheck

	notice atomic.Pointer[notice] // nil unless this node is shut out; it is set with mu held
	banned sync.Map               // incarnations

	wrongSecret, rejected ratelog.Line
}

// ErrCut is the reason when this node itself has cut a connection or a dial.
var ErrCut = errors.New("cut by this node")

var (
	errClosed   = errors.New("this node is stopping")
	errReplaced = errors.New("the peer has connected again")
)

// New returns a mesh without connections.
//
// event is called by several goroutines at once. It may block for a moment; meanwhile
// nothing is read from that peer. The events of the connections to a peer are in order,
// and so are those of the connections from it, but not between the two. The last event of
// a connection comes before the first one of its successor.
func New(cfg Config, event func(Event)) *Mesh {
	m := &Mesh{cfg: cfg, event: event, writeTimeout: writeTimeout, outs: map[uint8]*out{}, ins: map[uint8]*in{}}
	m.recheckAfter, m.recheckAgain, m.shutOutAfter = recheckAfter, recheckAgain, shutOutAfter
	m.names, m.lookUp = map[string]*name{}, net.DefaultResolver.LookupNetIP
	if m.dial = cfg.Dial; m.dial == nil {
		m.dial = m.dialTCP
	}
	for i := range m.kicked {
		m.kicked[i] = make(chan struct{}, 1)
	}
	m.life, m.end = context.WithCancelCause(context.Background())
	return m
}

// Close ends all connections, and returns when all goroutines of the mesh have ended. No
// event begins after Close has begun. The event function must not call it or wait for its
// caller.
func (m *Mesh) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.end(errClosed)
	m.all.Wait()
}

// Cut resets both connections with a peer.
func (m *Mesh) Cut(peer uint8) {
	m.CutOut(peer)
	m.CutIn(peer)
}

// Ban rejects the process with that incarnation from now on.
func (m *Mesh) Ban(incarnation uint64) { m.banned.Store(incarnation, nil) }

// hello returns this node's hello.
func (m *Mesh) hello() ([]byte, error) {
	h := m.cfg.Hello()
	if len(h) > MaxHello {
		return nil, fmt.Errorf("this node's hello has %d bytes, the limit is %d: use shorter host names in --peers", len(h), MaxHello)
	}
	return h, nil
}

// Tune sets when the kernel gives up a connection with a vanished client or peer, and that it
// repeats lost data at a steady pace.
func Tune(nc net.Conn) {
	tcp, ok := below(nc).(*net.TCPConn)
	if !ok {
		return
	}
	tcp.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount,
	})
	if raw, err := tcp.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) {
			setTCPUserTimeout(fd, userTimeout)
			setTCPSteadyRetries(fd)
		})
	}
}

// Remote is the address of the other end, for logs.
func Remote(nc net.Conn) string {
	if a := nc.RemoteAddr(); a != nil {
		return a.String()
	}
	return "unknown"
}

// below is the connection below the TLS of nc, or nc itself.
func below(nc net.Conn) net.Conn {
	for {
		over, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			return nc
		}
		nc = over.NetConn()
	}
}

// reset closes a connection so that the peer notices at once. Unsent data is dropped.
// There is no closing message of TLS, as sending that could block.
func reset(nc net.Conn) {
	nc = below(nc)
	if tcp, ok := nc.(*net.TCPConn); ok {
		tcp.SetLinger(0)
	}
	nc.Close()
}

// hangUp ends a connection by a reset. But when this node stops, it closes it as a kernel
// does for an ended process, so that the peer knows.
func (m *Mesh) hangUp(nc net.Conn) {
	if tcp, ok := below(nc).(*net.TCPConn); ok && m.life.Err() != nil {
		tcp.CloseWrite()
		tcp.Close()
		return
	}
	reset(nc)
}

// whyEnded returns the reason why this node ended a connection, if it did, rather than the
// error that this caused.
func whyEnded(life context.Context, err error) error {
	if cause := context.Cause(life); cause != nil {
		return cause
	}
	return err
}

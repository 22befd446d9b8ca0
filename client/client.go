package client

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stile-lock/stile/protocol"
)

// The times of the protocol's client rules.
const (
	beatEvery    = 3 * time.Second        // reconnecting in the background
	lookupLimit  = 30 * time.Second       // for a name, and for the user's credentials
	pingAfter    = time.Second            // without a byte, with anything unanswered
	silentAfter  = 200 * time.Millisecond // more, after that ping: ask elsewhere as well
	resetAfter   = 2 * time.Second        // after that ping
	idlePing     = 15 * time.Second       // with nothing unanswered
	answerWay    = 200 * time.Millisecond // added to a limit, for the answer's way
	resendEvery  = 200 * time.Millisecond // an undelivered release
	resendFor    = 5 * time.Second        // from the call
	retryMin     = 5 * time.Millisecond   // before all servers are asked again, or one is dialled again; doubles
	retryMax     = 250 * time.Millisecond
	heldTop      = 3 * time.Second // longer than a node holds a request by default
	anewsTop     = 10
	unlistedKeep = 30 * time.Second // after an unlisted address ceased to serve
	furtherKeep  = 10 * time.Second // after the last answer on a further connection
	helloFresh   = 3 * time.Second  // for so long a list of profiles is believed
	leastMaximum = 60 * time.Second // every server's maximum lease is at least this

	closeRelease = 600 * time.Millisecond // for the releases that a Close finds
	closeFlush   = 250 * time.Millisecond // for the last lines of a Close
	closeBound   = 900 * time.Millisecond // for all of a Close
	dialWait     = time.Second            // Dial's wait for a first connection
)

// unansweredTop bounds what one connection owes: a server may close one with
// more than 1,024 unanswered requests. Acquires and their barriers stop earlier,
// so that a release always finds room behind those that wait for it.
const (
	unansweredTop = 1000
	barriersTop   = 950
	acquiresTop   = 900
)

// callsTop bounds the calls that wait in one client, and with them its connections.
const callsTop = 100_000

// Client is a client of one group of Stile servers. See the package's
// documentation.
type Client struct {
	cfg    config
	ctx    context.Context // ended by Close: stops every pause
	cancel context.CancelFunc
	wg     sync.WaitGroup // endpoints and flushers
	calls  freeAcquires
	asking sharedCredentials

	dialCtx     context.Context // ends with the connections
	cancelDials context.CancelFunc

	// mu is the only lock of this package (a *Lock has none of its own), so
	// there is no order of locks to keep. It guards every field below and
	// the whole state of endpoints, connections, pending tables, acquires,
	// deliveries, keeps and locks. Nothing blocks while it is held: lines are
	// appended to buffers and written after it is unlocked, and
	// whoever waits is told through a channel with room for one value.
	mu mutex

	lastRedirect redirect
	lifelines    *lifelines
	afterClose   *lateReleases

	endpoints []*endpoint // the rotation: listed in the caller's order, then unlisted
	further   []*endpoint // outside the rotation, while its connections are full
	cursor    int         // index in endpoints where the next acquire starts to look
	nextID    uint64      // of connections
	chains    uint64      // the last id given to a request.chain
	troubles  uint64      // connections that were lost, fell silent or were redirected
	dials     uint64      // that have ended
	nonces    nonces
	active    acquireList         // every acquire that is not finished
	youngest  map[string]*acquire // of each key that has any
	releases  map[string]*request // the youngest unanswered one of each key
	unawaited unawaited
	noConn    acquireFIFO // acquires that wait for a connection, oldest first
	noRoom    acquireFIFO // acquires that wait for capacity, oldest first
	due       deliveries  // unfinished releases and cancels, next due first
	keeps     map[*keep]struct{}
	held      map[grantID]*Lock
	pruneAt   int // size of held at which its ended leases are looked for next
	sweep     sweep
	longWaits longWaits
	past      pastGrants
	free      freeRequests
	late      *lateCalls // while a read is dealt with: whom to tell once mu is free

	nudged  *acquire // the next for the loop in nudge
	nudging bool     // that loop runs

	manyCallers  bool  // the last read ended several calls
	callerWrites bool  // the caller that has mu offers to write (write.go)
	callersConn  *conn // and has to

	ready     chan struct{} // closed at the first live connection, or when all first tries have failed
	readyDone bool
	untried   int // listed endpoints whose first try has not ended
	closed    bool
	closeDone chan struct{} // closed when every goroutine has ended

	disconnected bool // the client is closed, and its last release has ended
}

// grantID is what ownership belongs to.
type grantID struct {
	key   string
	token uint64
}

// Dial makes a client for the servers at addrs: one or more host:port,
// separated by commas; a host alone means port 5625. It opens all connections in the background and returns
// as soon as one of them is live or all have failed, after a second at the
// latest. That no server answers is no error: the client goes on trying every
// three seconds, and a call that finds none reports [ErrNoConnection] with
// the reasons.
//
// The error is an [*Error] that wraps [ErrInvalid] for an address or an
// option that cannot be used, or the context's error if ctx ends first.
func Dial(ctx context.Context, addrs string, opts ...Option) (*Client, error) {
	return dialWith(ctx, addrs, newConfig(opts))
}

func dialWith(ctx context.Context, addrs string, cfg config) (*Client, error) {
	fail := func(err error) (*Client, error) {
		return nil, &Error{Op: "dial", Outcome: DidNotHappen, Err: err}
	}
	if cfg.err != nil {
		return fail(cfg.err)
	}
	list, err := parseAddresses(addrs)
	if err != nil {
		return fail(err)
	}
	if ctx.Err() != nil {
		return fail(contextError(ctx))
	}
	c := newClient(cfg, list)
	timer := time.NewTimer(dialWait)
	defer timer.Stop()
	select {
	case <-c.ready:
	case <-timer.C:
	case <-ctx.Done():
		c.Close()
		return fail(contextError(ctx))
	}
	return c, nil
}

func newClient(cfg config, list []address) *Client {
	c := &Client{
		cfg:       cfg,
		nonces:    newNonces(cfg.freeAfterExit),
		youngest:  make(map[string]*acquire),
		releases:  make(map[string]*request),
		unawaited: make(unawaited),
		keeps:     make(map[*keep]struct{}),
		held:      make(map[grantID]*Lock),
		ready:     make(chan struct{}),
		closeDone: make(chan struct{}),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.dialCtx, c.cancelDials = context.WithCancel(context.Background())
	c.due.init(c)
	c.lifelines = newLifelines(c)
	c.afterClose = newLateReleases(cfg, slices.Clip(list))
	if len(list) == 1 {
		list = append(list, list[0]) // two connections to a single address
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.untried = len(list)
	for _, a := range list {
		c.lifelines.open(c.addEndpoint(a, true))
	}
	return c
}

// markReady ends Dial's waiting.
func (c *Client) markReady() {
	if !c.readyDone {
		c.readyDone = true
		close(c.ready)
	}
}

// Acquire waits until the caller holds key and returns the lock. It does not
// renew the lease unless [Renewed] is among the options; [Client.Do] always does.
// See also [Wait], [Lease], [Share], [Shared], [Value] and [MaxHold]; ctx ends the call at once.
// Keys are any 1 to 255 bytes, each above 0x20 and not 0x7F, except the single byte
// "?"; they are compared byte by byte, and [KeyOf] makes one from any text. The
// calls of one client for a key are granted in the order in which they were made.
//
// The errors: [ErrTimeout] when the limit on waiting ended, which also matches
// [ErrBusy] if a server has said that others hold the key; [ErrNoConnection]
// and [ErrNoActive] when no server could be reached or none serves, a
// [*ServerError], [ErrClosed], [ErrBadKey], [ErrInvalid], [ErrTooManyCalls], the
// context's error, or [errors.ErrUnsupported] for an option that the servers
// don't know.
// Whatever the error, the caller does not hold the lock: a call that was given
// up is cancelled at the server, and a grant that comes too late is given back.
// The outcome is [DidNotHappen] when a server said so or nothing was sent, else
// [MayHaveHappened]: the key may have been taken for a moment.
func (c *Client) Acquire(ctx context.Context, key string, opts ...AcquireOption) (*Lock, error) {
	return c.acquireTraced(ctx, key, c.paramsOf(opts))
}

// TryAcquire is an Acquire that does not wait: the caller holds the lock, or
// the error is [ErrBusy] or another of Acquire's. It returns within 200 ms,
// whatever happens on the way: that is also all the time it has to find a
// server that serves, whatever [RetryFor] says. If nobody answers within it,
// the error is an [ErrTimeout] that does not match ErrBusy, and says nothing about
// who holds the key. Where that is too short, as during a failover, use
// [Client.RunIfFree], or Acquire with a short [Wait]. Wait among the options of TryAcquire has no effect. Only
// this client's own unanswered [FastRelease] of the key can make the call take longer.
func (c *Client) TryAcquire(ctx context.Context, key string, opts ...AcquireOption) (*Lock, error) {
	p := c.paramsOf(opts)
	p.wait = protocol.NoQueue
	return c.acquireTraced(ctx, key, p)
}

func (c *Client) acquire(ctx context.Context, key string, p params) (*Lock, error) {
	refuse := func(err error) (*Lock, error) {
		return nil, &Error{Op: "acquire", Key: key, Outcome: DidNotHappen, Err: err}
	}
	if !protocol.ValidKey([]byte(key)) {
		return refuse(ErrBadKey)
	}
	if err := p.check(); err != nil {
		return refuse(err)
	}
	if ctx.Err() != nil {
		return refuse(contextError(ctx))
	}
	a := c.newAcquire(key, p)
	now := time.Now()
	c.lockToWrite()
	if c.closed {
		c.unlockAndWrite()
		return refuse(ErrClosed)
	}
	if c.active.len >= callsTop {
		c.unlockAndWrite()
		return refuse(ErrTooManyCalls)
	}
	c.begin(a, now)
	c.route(a, now)
	c.unlockAndWrite()
	lock, err := a.await(ctx)
	if a.mayBeOwnLock(err) {
		lock, err = a.tryAfterReleases(ctx, err)
	}
	c.calls.putAcquire(a)
	return lock, err
}

// Connected returns nil while the client has a connection to some server. Otherwise
// the error is [ErrNoConnection] with the reason of each address, or [ErrClosed]. It
// asks no server, and does not tell whether one is active.
func (c *Client) Connected() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return &Error{Op: "dial", Outcome: DidNotHappen, Err: ErrClosed}
	case slices.ContainsFunc(c.endpoints, func(s *endpoint) bool { return s.conn.usable() }):
		return nil
	}
	return &Error{Op: "dial", Outcome: DidNotHappen, Err: ErrNoConnection, Addrs: c.addrErrors(nil)}
}

// addrErrors lists what is known about every address, the acquire's own
// experience first.
func (c *Client) addrErrors(own []AddrError) []AddrError {
	all := append([]AddrError(nil), own...)
next:
	for _, s := range c.endpoints {
		for _, e := range all {
			if e.Addr == s.addr.text {
				continue next
			}
		}
		a := AddrError{Addr: s.addr.text, Reason: s.reason()}
		if s.conn == nil || !s.conn.live {
			a.Err = s.lastErr
		}
		all = append(all, a)
	}
	c.explainRedirect(all)
	return all
}

// String names the client by its addresses.
func (c *Client) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []string
	for i, s := range c.endpoints {
		if s.listed && (i == 0 || !s.addr.same(c.endpoints[0].addr)) {
			list = append(list, s.addr.text)
		}
	}
	return fmt.Sprintf("stile client of %v", list)
}

package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/stile-lock/stile/client/internal/driver"
	"github.com/stile-lock/stile/client/internal/lifeline"
	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/client/internal/transport"
)

// dialWait is how long Dial waits for a first connection.
const dialWait = time.Second

// Client is a client of one group of Stile servers. See the package's documentation.
type Client struct {
	cfg       config
	addresses []machine.Address
	driver    *driver.Driver
	lifelines *lifeline.Set // nil without FreeAfterExit

	ready      chan struct{}   // has room for the first machine.Ready
	closed     context.Context // ends at Close, and with it every pause
	markClosed context.CancelFunc
}

// Dial makes a client for the servers at addrs: one or more host:port,
// separated by commas; a host alone means port 5625. It opens all connections in the background and returns
// as soon as one of them is live or all have failed, after a second at the
// latest. That no server answers is no error: the client goes on trying every
// three seconds, and a call that finds none reports [ErrNoConnection] with
// the reasons.
//
// addrs can also be a URL, which gives the secret and the CA too: stiles://SECRET@HOST,HOST?ca=CA,
// or stile:// without TLS. The secret and the CAs of an option replace those of the URL, but no option
// turns TLS off for stiles://.
//
// The error is an [*Error] that wraps [ErrInvalid] for an address or an
// option that cannot be used, or the context's error if ctx ends first.
func Dial(ctx context.Context, addrs string, opts ...Option) (*Client, error) {
	cfg := newConfig(opts)
	addrs, err := cfg.readAddrs(strings.Clone(addrs))
	cfg.err = cmp.Or(cfg.err, err)
	return dialWith(ctx, addrs, cfg)
}

// readAddrs keeps the URL if the text counts as one, and returns the addresses.
func (c *config) readAddrs(text string) (addrs string, err error) {
	if !IsURL(text) {
		return text, nil
	}
	c.url, err = givenURL(text)
	if err != nil {
		return "", err
	}
	return strings.Join(c.url.Addrs, ","), nil
}

func dialWith(ctx context.Context, addrs string, cfg config) (*Client, error) {
	defer cfg.logQueue.Flush(context.Background())
	addresses, err := parseAddresses(addrs)
	err = cmp.Or(cfg.err, err, contextError(ctx))
	if err != nil {
		return nil, notDone("dial", "", err)
	}
	c := newClient(cfg, addresses)
	select {
	case <-c.ready:
	case <-time.After(dialWait):
	case <-ctx.Done():
		_ = c.Close() // always nil
		return nil, notDone("dial", "", contextError(ctx))
	}
	return c, nil
}

func newClient(cfg config, addresses []machine.Address) *Client {
	c := &Client{cfg: cfg, addresses: addresses, ready: make(chan struct{}, 1)}
	c.closed, c.markClosed = context.WithCancel(context.Background())
	planner := &transport.Planner{Credentials: c.cfg.current, LookUp: cfg.lookUp}
	if !cfg.plaintext {
		planner.Rule = &transport.PlaintextRule{Warn: cfg.logQueue.Warn}
	}
	c.cfg.noncePrefix = newNoncePrefix(cfg.freeAfterExit)
	c.openLifelines(planner)
	m := machine.New(machine.Settings{
		Addresses:          addresses,
		Name:               cfg.name,
		DefaultName:        defaultName(),
		NoncePrefix:        c.cfg.noncePrefix,
		ConnectTimeout:     cfg.connectTimeout,
		RetryFor:           cfg.retryFor,
		RetriesUnreachable: cfg.retryUnreachable,
		OnlyListed:         cfg.onlyListed,
		HasLifelines:       c.lifelines != nil,
		Jitter:             cfg.jitter,
		NewGrant:           c.newGrant,
		NewError:           newError,
		NewServerError:     newServerError,
		IsForgotten:        isForgotten,
	})
	c.driver = driver.New(m, driver.Settings{Planner: planner, Dial: cfg.dial, Handle: c.handle})
	c.step(func(*machine.Machine) {}) // it begins to dial
	return c
}

func newNoncePrefix(isTied bool) []byte {
	var random [12]byte
	_, _ = rand.Read(random[:]) // it never fails
	return machine.NoncePrefix(random, isTied)
}

// call starts a call of the machine, and waits for its result.
func (c *Client) call(ctx context.Context, start func(m *machine.Machine, call *machine.Call)) machine.Result {
	result := c.driver.Call(ctx, start)
	if result.IsLate {
		c.awaitDisconnect()
	}
	return result
}

// step gives the machine inputs for which nobody waits, or reads its state.
func (c *Client) step(f func(m *machine.Machine)) {
	m := c.driver.Lock()
	defer c.driver.Unlock()
	f(m)
}

// handle does the effects that are not the driver's. The machine is locked.
func (c *Client) handle(effect machine.Effect) {
	switch e := effect.(type) {
	case machine.Ready:
		if len(c.ready) == 0 {
			c.ready <- struct{}{}
		}
	case machine.Ended:
		lockOf(e.Grant).endContexts()
	case machine.Notice:
		e.Stop(ErrLeaseLost)
	case machine.Log:
		c.log(e)
	case machine.Loss:
		lockOf(e.Grant).report(Event{Kind: EventLoss, Err: e.Err}, e.Waiter)
	case machine.Hold:
		lockOf(e.Grant).report(Event{Kind: EventHold, Duration: e.Duration}, nil)
	case machine.Reconnect:
		c.driver.Later(nil, func() { c.tell(context.Background(), Event{Kind: EventReconnect, Addr: e.Addr, Duration: e.Duration}) })
	default:
		c.lifelines.Handle(effect)
	}
}

// Connected returns nil while the client has a connection to some server. Otherwise
// the error is [ErrNoConnection] with the reason of each address, or [ErrClosed]. It
// asks no server, and does not tell whether one is active.
func (c *Client) Connected() error {
	m := c.driver.Lock()
	defer c.driver.Unlock()
	return m.Connected()
}

// String names the client by its addresses.
func (c *Client) String() string {
	var list []string
	for _, address := range c.addresses {
		list = append(list, address.Text)
	}
	return fmt.Sprintf("stile client of %v", list)
}

// pause sleeps for d, or until ctx ends or the client is closed.
func (c *Client) pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return // in testing/synctest, a timer that is due at once can crash the race detector of Go 1.26
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-c.closed.Done():
	}
}

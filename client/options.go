package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/stile-lock/stile/client/internal/lifeline"
	"github.com/stile-lock/stile/client/internal/logqueue"
	"github.com/stile-lock/stile/client/internal/machine"
	"github.com/stile-lock/stile/client/internal/transport"
	"github.com/stile-lock/stile/protocol"
)

type config struct {
	url              *URL // nil for none; it gives what the next fields leave open
	tls              *tls.Config
	tlsFiles         *tlsFiles // in place of tls
	secret           string
	secretFile       string
	credentials      func(ctx context.Context) (string, *tls.Config, error)
	plaintext        bool
	name             string
	named            bool // by an option
	log              *slog.Logger
	logQueue         *logqueue.Queue // the only way to log
	retryFor         time.Duration
	retryUnreachable bool // for retryFor, too
	onlyListed       bool
	onEvent          func(ctx context.Context, e Event)
	fastRelease      bool
	freeAfterExit    bool
	maxHold          time.Duration
	exitDelay        time.Duration
	dial             transport.DialFunc
	dialLifeline     transport.DialFunc                                       // nil with a Dialer
	lookUp           func(ctx context.Context, host string) ([]string, error) // nil if dial takes names
	connectTimeout   time.Duration
	jitter           func(time.Duration) time.Duration
	noncePrefix      []byte
	err              error
}

// Option changes how a client connects. The zero configuration is safe to
// use with a server on a trusted network.
type Option func(*config)

// TLS makes every connection a TLS connection. The certificate is verified
// against the host of the address, also after a redirect. A ServerName in cfg
// stands for the host of every address that was given to [Dial], never for
// one that only a redirect named. Its Certificates, or GetClientCertificate
// for ones that change, are shown to a server that asks for one.
//
// A nil cfg means no TLS, unlike in crypto/tls. For TLS with the system's trusted
// CAs, pass &tls.Config{}. A URL with stiles:// has TLS in any case, and
// its CAs count unless cfg has RootCAs.
func TLS(cfg *tls.Config) Option {
	return func(c *config) { c.tls = cfg.Clone() }
}

// Plaintext lets the [Secret] cross the network without [TLS], where anybody on the way can read it. It is for a
// trusted network, and does not turn TLS off.
//
// Without this option and without TLS, a client that has a secret skips each address beyond loopback, and logs that.
// If it skips all addresses, an acquire fails at once with [ErrNoConnection].
func Plaintext() Option {
	return func(c *config) { c.plaintext = true }
}

var errBadSecret = fmt.Errorf("%w: a secret is 1 to 255 bytes, each above 0x20 and not 0x7F", ErrInvalid)

// Secret is sent to the server with the hello: 1 to 255 bytes, each above
// 0x20 and not 0x7F. Beyond loopback it needs [TLS] or [Plaintext]. Without TLS it
// goes only to addresses that were given to [Dial], never to one that a redirect named.
func Secret(secret string) Option {
	secret = strings.Clone(secret)
	return func(c *config) {
		c.secret, c.secretFile = secret, ""
		if !protocol.ValidSecret([]byte(secret)) {
			c.err = errBadSecret
		}
	}
}

// Credentials asks f for the secret and the TLS settings of each new
// connection, in place of [Secret], [SecretFile] and [TLS], which say what they mean. So a
// client that lives for long follows when secrets, certificates or authorities
// change. An empty secret is none, and without settings there is no TLS, unless a URL gives these. If f
// fails, so does that attempt to connect, with f's error as its reason. f has
// 30 seconds, outside the [ConnectTimeout], and must return soon after ctx has
// ended. Connections that are opened at the same time share one call.
func Credentials(f func(ctx context.Context) (secret string, cfg *tls.Config, err error)) Option {
	return func(c *config) { c.credentials = f }
}

// Name is how the client appears to people who look at the server: 1 to 64
// bytes, each above 0x20 and not 0x7F. The default is program@host:pid.
func Name(name string) Option {
	name = strings.Clone(name)
	return func(c *config) {
		c.name, c.named = name, true
		switch {
		case hasScheme(name):
			c.err = fmt.Errorf("%w: the name is a URL, whose secret operators would see: give another name", ErrInvalid)
		case !protocol.ValidName([]byte(name)):
			c.err = fmt.Errorf("%w: a name is 1 to 64 bytes, each above 0x20 and not 0x7F: %s", ErrInvalid, quoted(name))
		}
	}
}

// Logger receives what goes wrong in the background: lost connections, and
// answers that fit no request. Without this option, warnings and errors go to
// [slog.Default]; for silence, pass slog.New(slog.DiscardHandler). No secret and no
// nonce is ever logged.
//
// [Client.Lead], [Client.Watch], [Client.RunOnce] and a late release write their own warnings, so a
// handler that blocks holds them up. Other lines are written by a goroutine of their own, so the
// handler stops no renewal. Up to 1,000 lines wait for it, and further ones are dropped and
// counted. [Client.Close] waits up to a second for them. So does a call that warns of a shortened
// lease, and an acquire or a release that fails in an outage or finds its lock lost.
func Logger(log *slog.Logger) Option {
	return func(c *config) {
		if log != nil {
			c.log = log
		}
	}
}

// RetryFor is how long an acquire goes on, within its own limit on waiting,
// while no server serves it. The default is 10 seconds while any server
// answers, which rides out a failover. If none can be reached, a call that queues goes on until
// 10 seconds after the client has lost its last connection, which rides out a restart, and any other
// call fails at once. With this option it is d in all cases: a minute rides
// out a reboot, and 0 reports at once.
//
// An acquire that stood in the queue for more than 3 seconds has all of d again
// when it loses its place. Where all servers refuse the secret it ends at
// once. It does not lengthen [Client.TryAcquire], nor the 5 seconds of a
// release. [Client.Resume] looks for a server for d, or for 5 seconds if that is longer.
func RetryFor(d time.Duration) Option {
	return func(c *config) {
		c.retryFor, c.retryUnreachable = d, true
		if err := checkDuration("RetryFor", d); err != nil {
			c.err = err
		}
	}
}

// ConnectTimeout is how long TCP, TLS and the hello may take together at one IP
// address; the default is a second. A dial in the background has at least 3 seconds for its last IP
// address. Each IP address of a name gets its turn. The
// lookup of the name has 30 seconds of its own.
func ConnectTimeout(d time.Duration) Option {
	return func(c *config) {
		c.connectTimeout = cmp.Or(d, time.Second)
		if err := checkDuration("ConnectTimeout", d); err != nil {
			c.err = err
		}
	}
}

// OnlyListed refuses redirects to addresses that were not given to [Dial].
func OnlyListed() Option {
	return func(c *config) { c.onlyListed = true }
}

// Dialer replaces the way connections are made, as for a proxy. The network
// is always "tcp"; dial must return soon after ctx has ended. TLS, if it is
// on, runs over the connection that dial returns. dial gets names as they are,
// so its lookups count towards the [ConnectTimeout]. Unless dial returns a [*tls.Conn],
// a secret needs [TLS], [Plaintext], or an address that is loopback as it was given.
func Dialer(dial func(ctx context.Context, network, addr string) (net.Conn, error)) Option {
	return func(c *config) {
		if dial != nil {
			c.dial, c.dialLifeline, c.lookUp = dial, nil, nil
		}
	}
}

// current returns the secret and the TLS settings for a new connection.
func (c *config) current(ctx context.Context) (secret string, cfg *tls.Config, err error) {
	secret, cfg, err = c.currentOfOptions(ctx)
	if err != nil || c.url == nil {
		return secret, cfg, err
	}
	u, err := c.url.Reload()
	if err != nil {
		return "", nil, err
	}
	ofURL, _ := u.Secrets()
	return cmp.Or(secret, ofURL), u.TLSConfig(cfg), nil
}

// currentOfOptions is current without the URL.
func (c *config) currentOfOptions(ctx context.Context) (secret string, cfg *tls.Config, err error) {
	if c.credentials == nil {
		secret, cfg = c.secret, c.tls
		if c.secretFile != "" {
			secret, err = ReadSecretFile(c.secretFile)
		}
		if c.tlsFiles != nil && err == nil {
			cfg, err = c.tlsFiles.read()
		}
		return secret, cfg, err
	}
	secret, cfg, err = c.credentials(ctx)
	if err == nil && secret != "" && !protocol.ValidSecret([]byte(secret)) {
		err = errBadSecret
	}
	return strings.Clone(secret), cfg, err
}

func newConfig(opts []Option) config {
	c := config{
		name:           defaultName(),
		connectTimeout: time.Second,
		lookUp:         net.DefaultResolver.LookupHost,
		retryFor:       10 * time.Second,
		log:            slog.New(defaultLog{}),
		dial:           (&net.Dialer{}).DialContext,
		dialLifeline:   lifeline.DialBound,
		jitter:         jitter,
	}
	for _, o := range opts {
		o(&c)
	}
	c.logQueue = logqueue.New(c.log.Handler())
	return c
}

// defaultName tells operators where to look for a holder.
func defaultName() string {
	host, _ := os.Hostname()
	program := ""
	if len(os.Args) > 0 {
		program = filepath.Base(os.Args[0])
	}
	return nameOf(program, host, os.Getpid())
}

// nameOf makes program@host:pid, and cuts first the host and then the program to fit.
func nameOf(program, host string, pid int) string {
	clean := func(text string, room int) string {
		text = strings.Map(func(r rune) rune {
			if r <= ' ' || r == 0x7F {
				return '_'
			}
			return r
		}, cmp.Or(text, "unknown"))
		return strings.ToValidUTF8(text[:min(len(text), room)], "")
	}
	tail := ":" + strconv.Itoa(pid)
	program = clean(program, protocol.MaxName-len("@h")-len(tail)) + "@"
	return program + clean(host, protocol.MaxName-len(program)-len(tail)) + tail
}

// jitter spreads the beat by 10 % to each side, so that many clients do not
// come back to a restarted server in step.
func jitter(d time.Duration) time.Duration {
	return d - d/10 + rand.N(d/5+1)
}

// AcquireOption changes one acquire.
type AcquireOption struct {
	kind  acquireOption
	d     time.Duration
	value string
}

type acquireOption uint8

const (
	optWait acquireOption = iota + 1
	optLease
	optShare // d is the number
	optShared
	optRenewed
	optValue
	optMaxHold
	optAwaitAnswer
)

// Wait limits how long the acquire waits for the key: d is rounded up to
// whole milliseconds; 0 is no limit but that of the context;
// anything below 0 does not wait at all, like [Client.TryAcquire]. Between 0
// and a millisecond it is refused: Wait(5) is 5 nanoseconds.
//
// The default is no limit, except in two calls: [Client.RunIfFree] does not wait, and
// [Client.RunOnce] waits for 5 seconds. Wait has no effect on TryAcquire, [Client.Lead] and
// [Client.Resume].
func Wait(d time.Duration) AcquireOption { return AcquireOption{kind: optWait, d: d} }

// Lease asks for a lease of d, in whole milliseconds and at least one: Lease(30)
// is 30 nanoseconds, and refused. When it ends without a
// [Lock.Keep], the server takes the key back and hands it to the next in
// line, so give [Client.Acquire] the option [Renewed] too. 0 is the same as no Lease, and asks for
// the server's own default. The server may grant less than was asked, never more. Choose several times the longest
// pause you expect from the holder, and short enough to wait out its death.
func Lease(d time.Duration) AcquireOption { return AcquireOption{kind: optLease, d: d} }

// Share lets up to n clients hold the key at the same time, this one included,
// as with the permits of a semaphore: n is 1 to 9999, and 1 is a lock. All of
// them give the same n. Where the numbers differ, the smallest one counts.
//
// The key is granted in the order of the calls, whether they ask for a share or
// for a lock. A client that holds a share and acquires the key again waits like
// all others.
//
// A semaphore limits load. Its holders work at the same time, so it can't put
// their writes in order, and neither can their tokens. Data that needs an order
// needs a lock.
//
// Servers without the profile "share" grant none: the error is
// [errors.ErrUnsupported], and nothing was taken.
func Share(n int) AcquireOption { return AcquireOption{kind: optShare, d: time.Duration(n)} }

// Shared lets any number of clients hold the key at the same time, as readers.
// An acquire without it is the writer then: it waits until all readers have
// released, and readers that come later wait behind it. See [Share].
func Shared() AcquireOption { return AcquireOption{kind: optShared} }

// Renewed has the lease renewed in the background until the lock is released or
// lost, or the client is closed; [Lock.Context] tells of a loss. A lock that the
// program forgets to release stays held for as long as the program runs, or until its [MaxHold].
// [Client.Resume], all calls that run a function, such as [Client.Do], and a [Client.Acquire] without
// [Lease] renew without this option.
func Renewed() AcquireOption { return AcquireOption{kind: optRenewed} }

// Value is kept with the grant, for [Client.Holder], [Client.Watch] and operators to
// read: the holder's address, for instance. It has up to 255 bytes of any kind, and
// is no place for a secret. "" is none.
//
// Servers without the profile "value" keep none: the error is
// [errors.ErrUnsupported], and nothing was taken.
func Value(value string) AcquireOption {
	return AcquireOption{kind: optValue, value: strings.Clone(value)}
}

// AwaitAnswer is for an acquire whose caller skips its work if the key is busy. Without it, the server's
// answer has 200 ms after the limit on waiting, or 2 seconds if the call does not queue.
// With it, the call waits for an answer that is on its way, within the time of [RetryFor].
//
// A call that does not queue also looks for a server that serves, also while none can be reached, for the
// time search. With 0, it looks as long as an acquire without a limit does.
//
// [Client.RunIfFree] and [Client.RunOnce] wait for their answers without this option.
func AwaitAnswer(search time.Duration) AcquireOption {
	return AcquireOption{kind: optAwaitAnswer, d: search}
}

// params is what the options of an acquire say.
type params struct {
	machine.Options
	hasWait bool
	invalid error
}

func newParams(opts []AcquireOption) (p params) {
	for _, o := range opts {
		switch o.kind {
		case optWait:
			p.Wait = o.d
			p.hasWait = true
		case optLease:
			p.Lease = o.d
		case optValue:
			if p.Value = o.value; len(o.value) > protocol.MaxValue {
				p.invalid = fmt.Errorf("%w: the value has %d bytes, it can have at most %d", ErrInvalid, len(o.value), protocol.MaxValue)
			}
		case optMaxHold:
			p.MaxHold = o.d
			p.invalid = cmp.Or(p.invalid, checkMaxHold("MaxHold", o.d))
		case optAwaitAnswer:
			p.AwaitsServer = true
			p.SearchFor = o.d
			p.Redials = o.d > 0
			p.invalid = cmp.Or(p.invalid, checkDuration("AwaitAnswer", o.d))
		case optRenewed:
			p.Renews = true
		case optShared:
			p.Share = protocol.AnyShare
		case optShare:
			if o.d < 1 || o.d > protocol.MaxShare {
				p.invalid = fmt.Errorf("%w: Share(%d): it is 1 to %d", ErrInvalid, o.d, protocol.MaxShare)
			}
			p.Share = uint16(o.d)
		}
	}
	if p.Share == 1 {
		p.Share = 0 // a lock
	}
	return p
}

func (p *params) check() error {
	return cmp.Or(p.invalid, checkDuration("Lease", p.Lease), checkDuration("Wait", max(p.Wait, 0)))
}

// checkDuration refuses what the wire can't carry, and what nobody means: a
// number without a unit counts nanoseconds.
func checkDuration(what string, d time.Duration) error {
	switch {
	case d > protocol.MaxSeconds:
		return fmt.Errorf("%w: %s is %v, it can be at most %v", ErrInvalid, what, d, protocol.MaxSeconds)
	case d < 0:
		return fmt.Errorf("%w: %s is %v, it must not be below 0", ErrInvalid, what, d)
	case d > 0 && d < time.Millisecond:
		return fmt.Errorf("%w: %s is %v, less than a millisecond: give it a unit, as in 30*time.Second", ErrInvalid, what, d)
	}
	return nil
}

package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/protocol"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/job"
	"github.com/stile-lock/stile/tools/cmd/stile/internal/shown"
)

// waiting has the flags for the wait.
type waiting struct {
	Wait   *time.Duration `short:"w" placeholder:"DURATION" help:"Wait at most this long, like 10s. Default: no limit."`
	NoWait bool           `short:"n" help:"Don't wait for KEY: fail at once if it is busy."`

	awaitsNode bool // also with NoWait, like a block that skips a busy key (SPEC.md 13.7)
	quiet      bool // nothing is said of an outage, or of a wait for the own job
}

// sharing has the flags for shared locks.
type sharing struct {
	Share  *int `placeholder:"N" help:"Let up to N clients hold KEY at the same time, as a semaphore. All clients should give the same N."`
	Shared bool `help:"Hold KEY as a reader, together with other readers. A client without --shared is a writer."`
}

func (s *sharing) check() error {
	switch {
	case s.Share != nil && s.Shared:
		return failed(ExitFailure, "--share and --shared exclude each other: give one of them")
	case s.Share != nil && (*s.Share < 1 || *s.Share > protocol.MaxShare):
		return failed(ExitFailure, "--share %d: give 1 to %d, or --shared for any number", *s.Share, protocol.MaxShare)
	}
	return nil
}

func (s *sharing) option() client.AcquireOption {
	switch {
	case s.Shared:
		return client.Shared()
	case s.Share != nil:
		return client.Share(*s.Share)
	}
	return client.Share(1)
}

// valuing has the flag for the value.
type valuing struct {
	Value string `placeholder:"TEXT" help:"Keep up to 255 bytes with the lock, such as an address, for stile holder to print. Every client can read them."`
}

// leasing has the flag for the lease.
type leasing struct {
	Lease time.Duration `short:"l" default:"30s" help:"The lease (${default}): when its holder dies, KEY is free this long after the last renewal."`
}

// check refuses ambiguous flags.
func (w *waiting) check() error {
	switch {
	case w.Wait == nil:
	case w.NoWait:
		return failed(ExitFailure, "--wait and --no-wait exclude each other: give one of them")
	case *w.Wait == 0:
		return failed(ExitFailure, "--wait 0s is ambiguous: give --no-wait to acquire KEY at once or fail, or leave --wait out to wait without limit")
	case *w.Wait < 0:
		return failed(ExitFailure, "--wait %v is negative: give a duration like 10s, or --no-wait", *w.Wait)
	}
	return nil
}

// limit returns the wait for the client; 0 means no limit.
func (w *waiting) limit() time.Duration {
	if w.NoWait {
		return protocol.NoQueue
	}
	if w.Wait == nil {
		return 0
	}
	return *w.Wait
}

func checkLease(d time.Duration) error {
	if d < time.Millisecond {
		return failed(ExitFailure, "--lease %v is too short: give a duration like 30s", d)
	}
	return nil
}

// releaseWithinLease tries to release a lock until its lease ends. After that it
// returns context.DeadlineExceeded.
func releaseWithinLease(ctx context.Context, lock *client.Locks) error {
	ctx, cancel := context.WithDeadline(ctx, lock.Expires())
	defer cancel()
	return lock.Release(ctx)
}

// hintAfter is how long an acquire waits before it prints a hint on a terminal.
const hintAfter = 3 * time.Second

// leastSearch is how long a --no-wait that waits for a node looks for one, whatever --retry-for says.
const leastSearch = time.Second

// acquire acquires the keys. A signal cancels it.
func (a *app) acquire(c *client.Client, keys []string, w waiting, lease time.Duration, signals <-chan os.Signal, opts ...client.AcquireOption) (*client.Locks, error) {
	ctx, stopWatching := untilSignal(a.ctx, signals)
	hint := time.AfterFunc(hintAfter, func() {
		if onTerminal(a.Err) {
			a.warn("still waiting for %q: `stile keys` shows the holder, and `stile status` shows whether a node is active", strings.Join(keys, " "))
		}
	})
	stopSaying, stopLooking := func() {}, func() {}
	if !w.quiet {
		stopSaying = a.sayIfNoServer(c)
		stopLooking = a.sayIfOwnLock(c, keys...)
	}
	opts = append(opts, client.Wait(w.limit()), client.Lease(lease))
	if w.awaitsNode || !w.NoWait {
		opts = append(opts, client.AwaitAnswer(max(a.retryFor(defaultRetry), leastSearch)))
	}
	lock, err := c.AcquireAll(ctx, keys, opts...)
	stopSaying()
	stopLooking()
	hint.Stop()
	got := stopWatching()
	if got != nil {
		if err == nil {
			releaseWithinLease(a.ctx, lock)
		}
		return nil, interrupted(got)
	}
	var e *client.Error
	if errors.Is(err, client.ErrBusy) && errors.As(err, &e) {
		how := "at once"
		if !w.NoWait {
			how = "within " + w.limit().String()
		}
		holder := ""
		if e.Held {
			holder = " (" + protocol.Holding{By: e.By, HeldFor: e.HeldFor, Waiting: e.Waiting}.String() + ")"
		}
		return nil, failed(ExitNotObtained, "%q was not acquired %s: other clients hold it or wait for it; `stile keys` lists them%s", e.Key, how, holder)
	}
	if err == nil {
		a.warnIfCut(lock.Lock(slices.Max(keys)), lease) // the last one granted
	}
	return lock, err
}

// jsonKey is a key in JSON output. JSON replaces bytes that are not UTF-8, so only
// KeyHex tells such keys apart.
type jsonKey struct {
	Key    string `json:"key"`
	KeyHex string `json:"key_hex,omitempty"`
}

func jsonKeyOf(key string) jsonKey {
	if utf8.ValidString(key) {
		return jsonKey{Key: key}
	}
	return jsonKey{Key: key, KeyHex: hex.EncodeToString([]byte(key))}
}

// grant is the JSON output of acquire and keep. The token also appears as text,
// for parsers that round large numbers.
type grant struct {
	jsonKey
	Token     uint64    `json:"token"`
	TokenText string    `json:"token_text"`
	Lease     float64   `json:"lease_s"` // the remaining lease
	Expires   time.Time `json:"expires"`
}

func grantOf(key string, token uint64, expires time.Time) grant {
	left := time.Until(expires)
	return grant{
		jsonKey: jsonKeyOf(key), Token: token, TokenText: strconv.FormatUint(token, 10),
		Lease: left.Truncate(time.Millisecond).Seconds(), Expires: time.Now().Add(left).UTC(),
	}
}

type acquireCommand struct {
	Key string `arg:"" help:"The key: 1 to 255 bytes without spaces."`
	waiting
	sharing
	leasing
	valuing
	JSON bool `help:"Print key, token and the end of the lease as JSON."`
}

// Help is shown by --help, and in the man page.
func (*acquireCommand) Help() string {
	return `The lock outlives the command: stile keep renews it and stile release releases it. Both need KEY and the token, and work on any machine. Otherwise the lock ends with its lease.

    trap '[ -z "$token" ] || stile release backup --token "$token"; exit 1' HUP INT TERM
    token=$(stile acquire backup --wait 1m --lease 10m) || exit
    result=0
    tar cf /backup/new.tar /data || result=$?
    stile release backup --token "$token" || exit
    trap - HUP INT TERM
    [ "$result" = 0 ] || exit "$result"

After a signal, the shell runs the trap when the current step has ended.

If the token can't be printed, the lock is released, and the exit status is 125.`
}

func (k *acquireCommand) Run(a *app) error {
	if err := cmp.Or(k.waiting.check(), k.sharing.check(), checkLease(k.Lease)); err != nil {
		return err
	}
	// Check before the wait: without its token, the lock could not be released.
	if f := fileOf(a.Out); f != nil && isClosed(f) {
		return failed(ExitFailure, "standard output is closed, so the token would be lost: nothing was acquired. If you don't need the token, use >/dev/null")
	}
	signals := make(chan os.Signal, 8)
	job.Catch(signals)
	defer signal.Stop(signals)
	// A closed standard output must come back as an error.
	signal.Ignore(syscall.SIGPIPE)
	c, err := a.connectUnlessSignal(signals)
	if err != nil {
		return err
	}
	defer c.Close() // which releases nothing
	k.awaitsNode = a.RetryFor != nil
	lock, err := a.acquire(c, []string{k.Key}, k.waiting, k.Lease, signals, k.sharing.option(), client.Value(k.Value))
	if err != nil {
		return err
	}
	own := lock.Lock(k.Key)
	g := grantOf(k.Key, own.Token(), own.Expires())
	write := func() error {
		if k.JSON {
			return a.json(g)
		}
		_, err := fmt.Fprintln(a.Out, g.Token)
		return err
	}
	got, err := printGrant(write, lock.Expires(), signals)
	if got != nil {
		_ = a.release(lock, signals) // otherwise the lock ends with its lease
		return interrupted(got)
	}
	if err != nil {
		releaseWithinLease(a.ctx, lock)
		return failed(ExitFailure, "the token could not be printed, so the lock was released: %w", err)
	}
	return nil
}

// named identifies a grant on the command line.
type named struct {
	Key   string `arg:"" help:"The key."`
	Token uint64 `type:"token" short:"t" required:"" env:"STILE_TOKEN" placeholder:"N" help:"The token, as acquire printed it."`
}

type keepCommand struct {
	named
	Lease time.Duration `short:"l" required:"" placeholder:"DURATION" help:"The new lease, like 10m. It replaces the old lease."`
	JSON  bool          `help:"Print key, token and the end of the lease as JSON."`
}

// Help is shown by --help, and in the man page.
func (*keepCommand) Help() string {
	return `The new lease starts now, and replaces whatever was left of the old lease. An expired lease can't be renewed: the exit status is 123.`
}

func (k *keepCommand) Run(a *app) error {
	if err := checkLease(k.Lease); err != nil {
		return err
	}
	c, err := a.connect(a.ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	lock := &leaseByToken{client: c, key: k.Key, token: k.Token}
	err = a.deliver(func(ctx context.Context) error { return lock.Keep(ctx, k.Lease) })
	if err != nil {
		return err
	}
	a.warnIfCut(lock, k.Lease)
	if k.JSON {
		_, err = printGrant(func() error { return a.json(grantOf(k.Key, k.Token, lock.Expires())) }, lock.Expires(), nil)
	}
	return err
}

type releaseCommand struct {
	named
	JSON bool `help:"Print key and token as JSON."`
}

// Help is shown by --help, and in the man page.
func (*releaseCommand) Help() string {
	return `The server grants KEY to the next waiter at once. Exit status 123 means that the lock was no longer held, so the last work may have been unprotected.`
}

func (k *releaseCommand) Run(a *app) error {
	c, err := a.connect(a.ctx)
	if err != nil {
		return err
	}
	err = a.deliver(func(ctx context.Context) error { return c.Release(ctx, k.Key, k.Token) })
	if err != nil {
		go c.Close() // it waits for a release that --retry-for has cut short
		return err
	}
	defer c.Close()
	if k.JSON {
		return a.json(struct {
			jsonKey
			Token     uint64 `json:"token"`
			TokenText string `json:"token_text"`
		}{jsonKeyOf(k.Key), k.Token, strconv.FormatUint(k.Token, 10)})
	}
	return nil
}

func (a *app) json(v any) error {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err
	}
	_, err := a.Out.Write(shown.JSON(text.Bytes()))
	return err
}

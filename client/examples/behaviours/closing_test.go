package behaviours

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stile-lock/stile/client"
	"github.com/stile-lock/stile/server/stiletest"
)

// network lets a test cut one client off from the nodes.
type network struct {
	server *stiletest.Server

	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

func (n *network) dial(ctx context.Context, kind, addr string) (net.Conn, error) {
	conn, err := n.server.Dial(ctx, kind, addr)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		return nil, errors.Join(errors.New("the network is down"), conn.Close())
	}
	n.conns = append(n.conns, conn)
	return conn, nil
}

func (n *network) cutFor(outage time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = true
	for _, conn := range n.conns {
		_ = conn.Close() // the client may have closed it
	}
	time.AfterFunc(outage, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.down = false
	})
}

func (n *network) client(t *testing.T, opts ...client.Option) *client.Client {
	t.Helper()
	opts = append(opts, client.Dialer(n.dial), client.Logger(slog.New(slog.DiscardHandler)))
	c, err := client.Dial(t.Context(), n.server.Addr, opts...)
	check(t, err)
	return c
}

// releases has the ways to hold the key "job" during work, and to release it then.
var releases = map[string]func(ctx context.Context, c *client.Client, work func()) error{
	"Do": func(ctx context.Context, c *client.Client, work func()) error {
		return c.Do(ctx, "job", func(context.Context, *client.Lock) error {
			work()
			return nil
		})
	},
	"DoAll": func(ctx context.Context, c *client.Client, work func()) error {
		return c.DoAll(ctx, []string{"job", "other"}, func(context.Context, *client.Locks) error {
			work()
			return nil
		})
	},
	"Release": func(ctx context.Context, c *client.Client, work func()) error {
		lock, err := c.Acquire(ctx, "job")
		if err != nil {
			return err
		}
		work()
		return lock.Release(ctx)
	},
	"Release of a detached lock": func(ctx context.Context, c *client.Client, work func()) error {
		lock, err := c.Acquire(ctx, "job")
		if err != nil {
			return err
		}
		work()
		key, token := lock.Detach()
		return c.Release(ctx, key, token)
	},
}

// The nodes are out of reach for 3 s, and another node is active afterwards (SPEC.md 13.31).
func TestAReleaseIsDeliveredBeforeAndAfterClose(t *testing.T) {
	for name, hold := range releases {
		for _, closeAt := range []time.Duration{500 * time.Millisecond, 1500 * time.Millisecond} {
			t.Run(fmt.Sprintf("%s at 1s, Close at %v", name, closeAt), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := &network{server: stiletest.NewCluster(t)}
					c := n.client(t)
					var closer sync.WaitGroup
					err := hold(t.Context(), c, func() {
						n.server.Failover()
						n.cutFor(3 * time.Second)
						closer.Go(func() {
							time.Sleep(closeAt)
							closeInTime(t, c)
						})
						time.Sleep(time.Second)
					})
					if client.OutcomeOf(err) != client.Happened || n.server.Held("job") {
						t.Errorf("the key was not released: %v", err)
					}
					closer.Wait()
				})
			})
		}
	}
}

func TestTheReleaseOfAResumedLockOutlastsClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{server: stiletest.NewServer(t)}
		c := n.client(t)
		lock, err := c.Acquire(t.Context(), "job")
		check(t, err)
		key, token := lock.Detach()
		lock, err = c.Resume(t.Context(), key, token)
		check(t, err)
		n.cutFor(3 * time.Second)
		time.AfterFunc(time.Second, func() { closeInTime(t, c) })
		check(t, lock.Release(t.Context()))
		if n.server.Held("job") {
			t.Error("the key is still held")
		}
	})
}

// Close detaches a resumed lock that is held. One that has reached its MaxHold stays for its release.
func TestAResumedLockAtItsMaxHoldIsReleasedAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{server: stiletest.NewCluster(t)}
		c := n.client(t)
		lock, err := c.Acquire(t.Context(), "job")
		check(t, err)
		key, token := lock.Detach()
		lock, err = c.Resume(t.Context(), key, token, client.MaxHold(time.Second))
		check(t, err)
		<-lock.Context().Done()
		closeInTime(t, c)
		n.server.Failover()
		err = lock.Release(t.Context())
		if !errors.Is(err, client.ErrClosed) || client.OutcomeOf(err) != client.Happened {
			t.Errorf("the release has ended with %v", err)
		}
		for _, key := range []string{key, fmt.Sprintf("%s#resumed-%d", key, token)} {
			if n.server.Held(key) {
				t.Errorf("%s is still held", key)
			}
		}
	})
}

// The bubble fails the test if a goroutine of the client is left.
func TestCloseLeavesNoGoroutineForAReleaseWithoutACaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{server: stiletest.NewServer(t)}
		c := n.client(t)
		lock, err := c.Acquire(t.Context(), "job")
		check(t, err)
		n.cutFor(time.Hour)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err = lock.Release(ctx)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the release has ended with %v", err)
		}
		closeInTime(t, c)
	})
}

func TestCloseFromTheHookAndFromTheWork(t *testing.T) {
	for name, hold := range releases {
		for _, kind := range []client.EventKind{client.EventWait, client.EventHold, client.EventLoss, client.EventReconnect} {
			t.Run(fmt.Sprintf("%s, %v", name, kind), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := &network{server: stiletest.NewServer(t)}
					var c *client.Client
					c = n.client(t, client.DefaultMaxHold(5*time.Second), client.OnEvent(func(_ context.Context, e client.Event) {
						if e.Kind == kind {
							closeInTime(t, c)
						}
					}))
					err := hold(t.Context(), c, func() {
						n.cutFor(time.Millisecond)
						time.Sleep(8 * time.Second)
						if c.Connected() == nil {
							t.Error("the hook has not closed the client")
						}
						closeInTime(t, c)
					})
					if !errors.Is(err, client.ErrClosed) || n.server.Held("job") {
						t.Errorf("the key was not released: %v", err)
					}
				})
			})
		}
	}
}

// The hook hears of the end of the hold after the job is done, and before its record is sent.
func TestAJobThatIsDoneIsRecordedAlthoughTheClientCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{server: stiletest.NewServer(t)}
		var c *client.Client
		c = n.client(t, client.OnEvent(func(_ context.Context, e client.Event) {
			if e.Kind == client.EventHold {
				closeInTime(t, c)
			}
		}))
		_, err := c.RunOnce(t.Context(), "job", client.Every(2*time.Second), func(context.Context, *client.Lock) error { return nil })
		check(t, err)
		time.Sleep(3 * time.Second)
		if n.server.Held("job") {
			t.Error("the key is held beyond the period")
		}
	})
}

// closingWriter closes a client for each line of its log.
type closingWriter struct{ close func() }

func (w closingWriter) Write(line []byte) (int, error) {
	w.close()
	return len(line), nil
}

// The handler runs while the client is locked. A bubble's clock stands still while a goroutine waits for a mutex.
func TestCloseFromTheLogHandler(t *testing.T) {
	t.Parallel()
	server := stiletest.NewServer(t)
	var c *client.Client
	log := slog.New(slog.NewTextHandler(closingWriter{func() { _ = c.Close() }}, nil))
	c, err := client.Dial(t.Context(), server.Addr, client.Dialer(server.Dial), client.Logger(log))
	check(t, err)
	err = c.Do(t.Context(), "job", func(ctx context.Context, _ *client.Lock) error {
		<-ctx.Done()
		return nil
	}, client.MaxHold(time.Millisecond))
	if !errors.Is(err, client.ErrLeaseLost) && !errors.Is(err, client.ErrClosed) || server.Held("job") {
		t.Errorf("the key was not released: %v", err)
	}
	check(t, c.Close())
}

func closeInTime(t *testing.T, c *client.Client) {
	t.Helper()
	began := time.Now()
	err := c.Close()
	took := time.Since(began)
	if err != nil || took > 2*time.Second {
		t.Errorf("Close has returned %v after %v", err, took)
	}
}

package transport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A network drops all packets for a while, also the first packet of a connection, which the kernel
// repeats only after a second. Nodes connect as soon as the network is back all the same.
func TestADialOutlivesAFaultOfTheNetwork(t *testing.T) {
	for _, fault := range []time.Duration{0, 100 * time.Millisecond, 700 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			events := make(chan Event, 10)
			mesh := func(id uint8) *Mesh {
				return New(Config{Self: id, Incarnation: uint64(id), Next: noData,
					HandshakeTimeout: time.Second, Hello: func() []byte { return nil }, Log: slog.New(slog.DiscardHandler),
				}, func(e Event) { events <- e })
			}
			a, b := mesh(1), mesh(2)
			defer b.Close()
			defer a.Close()
			begun := time.Now()
			a.dial = func(ctx context.Context, _ string) (net.Conn, error) {
				if time.Since(begun) < fault {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				ours, theirs := net.Pipe()
				b.Accept(theirs, nil)
				return ours, nil
			}
			a.Dial(2, "there")
			for range 2 {
				if e := <-events; e.Kind != OutUp && e.Kind != InUp {
					t.Fatalf("after a fault of %v: %v, %v", fault, e.Kind, e.Err)
				}
			}
			if late := time.Since(begun) - fault; late > 200*time.Millisecond {
				t.Errorf("after a fault of %v the nodes find each other %v late", fault, late)
			}
		})
	}
}

// The first attempt that ends decides, and the connections of the others are closed.
func TestStaggeredDial(t *testing.T) {
	const pause = 200 * time.Millisecond
	refused := errors.New("refused")
	for _, c := range []struct {
		name   string
		answer time.Duration // of each attempt, after its begin
		err    error
		took   time.Duration
		begun  int
	}{
		{"at once", 0, nil, 0, 1},
		{"refused at once", 0, refused, 0, 1},
		{"far away", 500 * time.Millisecond, nil, 500 * time.Millisecond, 3},
		{"refused from far away", 500 * time.Millisecond, refused, 500 * time.Millisecond, 3},
		{"silent", time.Hour, context.DeadlineExceeded, 950 * time.Millisecond, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 950*time.Millisecond)
				defer cancel()
				var mu sync.Mutex // guards what is below
				var ends []net.Conn
				start, begun := time.Now(), 0
				nc, err := staggeredDial(ctx, pause, func(ctx context.Context) (net.Conn, error) {
					mu.Lock()
					begun++
					mu.Unlock()
					select {
					case <-time.After(c.answer):
					case <-ctx.Done():
						if c.err != nil {
							return nil, ctx.Err()
						}
						// The answer came at the same moment as that of another.
					}
					if c.err != nil {
						return nil, c.err
					}
					ours, theirs := net.Pipe()
					mu.Lock()
					defer mu.Unlock()
					ends = append(ends, theirs)
					return ours, nil
				})
				if took := time.Since(start); !errors.Is(err, c.err) || (nc == nil) != (c.err != nil) || begun != c.begun || took != c.took {
					t.Errorf("%v, %v after %v and %d attempts", nc, err, took, begun)
				}
				open := 0
				for _, end := range ends {
					end.SetReadDeadline(time.Now().Add(time.Millisecond))
					if _, err := end.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
						open++
					}
				}
				if c.err == nil && (open != 1 || len(ends) != c.begun) {
					t.Errorf("%d of %d connections are open", open, len(ends))
				}
			})
		})
	}
}
